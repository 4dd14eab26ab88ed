package failpoint

// All returns the faults from which random scenarios draw.
func All() []Failpoint { return allFailpoints }
