package encryption

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"skiff/store"
)

// DecryptBackup decrypts items from a backup in place. Those below Prefix must be among them. kekFile is the backup's copy
// of the key-encryption key, which is needed if that is no longer this server's.
func (k *Keys) DecryptBackup(ctx context.Context, items []store.Item, kekFile []byte) (err error) {
	var record keyring
	if i := slices.IndexFunc(items, func(item store.Item) bool { return item.Key == keyringKey }); i >= 0 {
		err = json.Unmarshal(items[i].Value, &record)
	}
	by := k.KEK()
	if len(record.Keys) > 0 && (by == nil || by.ID != record.KEK.ID) {
		if by, err = k.cfg.KEK.OpenCopy(ctx, kekFile); err != nil {
			return fmt.Errorf("cannot open the key of the backup's Secrets: %w; add its recovery key to the file named by --encryption-passphrase-file", err)
		}
	}
	r := newRing(record, 0)
	err = cmp.Or(err, r.open(by, r))
	for i := 0; err == nil && i < len(items); i++ {
		items[i].Value, err = r.plain(items[i].Key, items[i].Value)
	}
	return err
}
