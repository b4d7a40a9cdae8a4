package vfs

// A memVolume is all of a Mem. For injected faults, its sync is the operation "syncfs".
type memVolume struct {
	m   *Mem
	dir string
}

func (m *Mem) openVolume(dir string) volume { return memVolume{m, dir} }

func (memVolume) holds(string) bool { return true }
func (memVolume) Close() error      { return nil }

func (v memVolume) sync() error {
	m := v.m
	m.mu.Lock()
	defer m.mu.Unlock()
	crashes, err := m.begin("syncfs", v.dir, true)
	if err != nil {
		return err
	}
	if crashes {
		return pathError("syncfs", v.dir, ErrCrashed)
	}
	for _, op := range m.nameOps {
		m.persist(op)
	}
	m.root.persistWrites()
	return nil
}

// writeError returns the fault that is injected into an fsync of the file.
func (v memVolume) writeError(f File) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	_, err := v.m.begin("sync", f.Name(), false)
	return err
}

// persistWrites makes the pending writes of a file durable, or those of all files below a directory.
func (n *node) persistWrites() {
	for _, op := range n.writes {
		n.onDisk.apply(op)
	}
	n.writes = nil
	for _, child := range n.entries {
		child.persistWrites()
	}
}
