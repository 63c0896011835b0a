package fieldmanager

// The two ways to a result, for tests that compare them.
var (
	UpdateDirectly  = Manager.update
	UpdateByLibrary = Manager.updateByLibrary
	ApplyDirectly   = Manager.apply
	ApplyByLibrary  = Manager.applyByLibrary
)

// The conversions, for tests that compare them with the library's.
var (
	ContentOf     = Version.contentOf
	ChangedObject = Version.changedObject
)
