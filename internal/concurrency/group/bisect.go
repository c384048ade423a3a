package group

// Bisect writes a group of items of which some may be faulty, such as rows that the database refuses.
//
// It calls write with all items. If that fails, and isFaultOfItem says that an item has caused the error, Bisect
// does the same with the first half and then with the second. Once a faulty item is alone, onFaulty gets it with its
// error. One faulty item among n thus costs about 2*log2(n) further writes. A write that fails must have no effect.
//
// Any other error of write, and any error of onFaulty, stops Bisect and is returned. The later items are then not
// written. If there are no items, write is called once and its error is returned.
func Bisect[T any](items []T, write func([]T) error, isFaultOfItem func(error) bool, onFaulty func(item T, err error) error) error {
	err := write(items)
	if err == nil || len(items) == 0 || !isFaultOfItem(err) {
		return err
	}
	if len(items) == 1 {
		return onFaulty(items[0], err)
	}
	half := len(items) / 2
	if err := Bisect(items[:half], write, isFaultOfItem, onFaulty); err != nil {
		return err
	}
	return Bisect(items[half:], write, isFaultOfItem, onFaulty)
}
