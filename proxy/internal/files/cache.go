package files

import "maps"

// Cache keeps what was made of files, so that it outlasts the right to read them. It is for one
// goroutine at a time.
type Cache[K comparable, V any] struct {
	Load func(K) (V, error)

	have map[K]V
	used map[K]bool // since the last Sweep
}

// Get returns what Load has made of a key, now or before.
func (c *Cache[K, V]) Get(key K) (v V, err error) {
	if c.have == nil {
		c.have, c.used = map[K]V{}, map[K]bool{}
	}
	c.used[key] = true
	if v, ok := c.have[key]; ok {
		return v, nil
	}
	if v, err = c.Load(key); err == nil {
		c.have[key] = v
	}
	return v, err
}

// Reload loads everything again. What fails stays as it was.
func (c *Cache[K, V]) Reload() (errs []error) {
	for key := range c.have {
		if v, err := c.Load(key); err != nil {
			errs = append(errs, err)
		} else {
			c.have[key] = v
		}
	}
	return errs
}

// Sweep forgets what nobody has asked for since the last time.
func (c *Cache[K, V]) Sweep() {
	maps.DeleteFunc(c.have, func(key K, _ V) bool { return !c.used[key] })
	clear(c.used)
}
