package carotation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"skiff/internal/pki"
	"skiff/store"
)

// serverRecord is the record that a server publishes about itself.
type serverRecord struct {
	// Generation is the generation of the server's CAs.
	Generation int64 `json:"generation"`
	// Names are the names and addresses in the server's certificate.
	Names pki.Names `json:"names"`
	// Settings is Config.Settings.
	Settings map[string]string `json:"settings,omitempty"`
	// Replaces is set by versions that support ReplaceAll.
	Replaces bool `json:"replaces,omitempty"`
	// Recipient is the server's public key for the new secret, and Passphrases is the result of Config.Passphrases,
	// while a replacement is prepared.
	Recipient   string   `json:"recipient,omitempty"`
	Passphrases []string `json:"passphrases,omitempty"`
}

// records returns the records of all servers by name.
func (m *Manager) records(ctx context.Context) (map[string]serverRecord, error) {
	list, err := m.cfg.Store.List(ctx, recordsKey, store.ListOptions{Stale: true})
	if err != nil {
		return nil, fmt.Errorf("read the servers' records: %w", err)
	}
	all := map[string]serverRecord{}
	for _, item := range list.Items {
		var r serverRecord
		if err := json.Unmarshal(item.Value, &r); err != nil {
			return nil, fmt.Errorf("read %s: %w", item.Key, err)
		}
		all[strings.TrimPrefix(item.Key, recordsKey)] = r
	}
	return all, nil
}

// writeRecord writes this server's record if it has changed.
func (m *Manager) writeRecord(ctx context.Context, p *plan, all map[string]serverRecord) (err error) {
	own := serverRecord{Generation: p.Generation, Names: m.cfg.Names(), Settings: m.cfg.Settings, Replaces: true}
	if p.Phase == Preparing {
		if own.Recipient, err = m.recipient(p.ID); err != nil {
			return fmt.Errorf("create a key to receive the new ones: %w", err)
		}
		if had := all[m.cfg.Server]; had.Recipient == own.Recipient {
			own.Passphrases = had.Passphrases // they take long to compute
		} else if m.cfg.Passphrases != nil {
			own.Passphrases = m.cfg.Passphrases()
		}
	}
	if had, ok := all[m.cfg.Server]; ok && reflect.DeepEqual(had, own) {
		return nil
	}
	value, err := json.Marshal(own)
	if err != nil {
		return err
	}
	if _, err := m.cfg.Store.Txn(ctx, store.Op{Key: recordsKey + m.cfg.Server, Value: value, Expect: store.AnyRevision}); err != nil {
		return fmt.Errorf("write this server's record: %w", err)
	}
	all[m.cfg.Server] = own
	return nil
}

// Forget deletes the record of a server that was removed from the cluster.
func (m *Manager) Forget(ctx context.Context, server string) error {
	_, err := m.cfg.Store.Txn(ctx, store.Op{Key: recordsKey + server, Expect: store.AnyRevision})
	return err
}

// Recorded returns the names of all servers that have a record. That includes those that a restore or a recovery has left behind.
func (m *Manager) Recorded(ctx context.Context) ([]string, error) {
	all, err := m.records(ctx)
	return slices.Sorted(maps.Keys(all)), err
}

// differences returns, for each setting on which the members disagree, the groups of those that have the same value.
// A server whose version does not have the setting is in none of them.
func differences(all map[string]serverRecord, members []string) map[string][][]string {
	groups := map[string][][]string{}
	for _, server := range members {
		for key, value := range all[server].Settings {
			if i := slices.IndexFunc(groups[key], func(g []string) bool { return all[g[0]].Settings[key] == value }); i >= 0 {
				groups[key][i] = append(groups[key][i], server)
			} else {
				groups[key] = append(groups[key], []string{server})
			}
		}
	}
	maps.DeleteFunc(groups, func(_ string, g [][]string) bool { return len(g) == 1 })
	return groups
}

// ServerNames returns the names and addresses in the certificates of all servers. isServer tells them from
// those that a restore or a recovery has left behind, whose records nobody has deleted.
func (m *Manager) ServerNames(ctx context.Context, isServer func(name string) bool) (pki.Names, error) {
	names := m.cfg.Names()
	all, err := m.records(ctx)
	for server, r := range all {
		if !isServer(server) {
			continue
		}
		names.DNS = append(names.DNS, r.Names.DNS...)
		names.IPs = append(names.IPs, r.Names.IPs...)
	}
	return names, err
}
