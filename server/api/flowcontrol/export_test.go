package flowcontrol

// InUse returns the number of used seats of all levels.
func (c *Controller) InUse() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.levels {
		n += l.inUse
	}
	return n
}
