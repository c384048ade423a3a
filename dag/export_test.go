package dag

// Faults is how many rules can be broken on purpose.
const Faults = int(numFaults)

// Plant breaks a rule until the returned function is called.
func Plant(f int) func() {
	plantedFault = fault(f)
	return func() { plantedFault = faultNone }
}
