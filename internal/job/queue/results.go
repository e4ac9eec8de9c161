package queue

// A ResultNeed is unused.
type ResultNeed uint8

// A ResultCopy is unused.
type ResultCopy struct{}
