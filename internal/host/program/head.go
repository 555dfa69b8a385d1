package program

// Head is an output that keeps the first Max bytes, and discards the rest.
type Head struct {
	Max  int
	Text []byte
}

// Write never fails, so that the program can run to its end.
func (h *Head) Write(b []byte) (int, error) {
	h.Text = append(h.Text, b[:min(len(b), h.Max-len(h.Text))]...)
	return len(b), nil
}
