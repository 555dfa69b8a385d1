package state

// NewestLevel is the newest level that this program knows.
const NewestLevel Level = 11
