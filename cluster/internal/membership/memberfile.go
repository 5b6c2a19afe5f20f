package membership

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/semserver/semserver/cluster/internal/storage"
)

const memberFileName = "members.json"

// memberFile keeps the members' metadata across restarts, so that a dead member can still be listed,
// removed and replaced by its label. The file is only a cache, so the node can start without it.
type memberFile struct {
	path  string
	saved []metadata // the file's content
}

// load adds the file's members to the list. A missing file is not an error.
func (f *memberFile) load(list *memberList) error {
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, &f.saved); err != nil {
		return err
	}
	for _, m := range f.saved {
		list.update(nodeInfo{metadata: m}, time.Now())
	}
	return nil
}

// save writes the file if the metadata has changed.
func (f *memberFile) save(list *memberList) error {
	var members []metadata
	for _, m := range list.report() {
		members = append(members, m.Info.metadata)
	}
	if slices.Equal(members, f.saved) {
		return nil
	}
	data, err := json.MarshalIndent(members, "", "  ")
	if err != nil {
		return err
	}
	if err := storage.WriteFileAtomic(f.path, data); err != nil {
		return err
	}
	f.saved = members
	return nil
}
