package controller

import "slices"

// excluding returns the ids that are not in others, in their order. The result is never nil.
func excluding[T comparable](ids, others []T) []T {
	return slices.DeleteFunc(append([]T{}, ids...), func(id T) bool { return slices.Contains(others, id) })
}

// including returns the ids that are also in others, in their order. The result is never nil.
func including(ids, others []int32) []int32 {
	return slices.DeleteFunc(append([]int32{}, ids...), func(id int32) bool { return !slices.Contains(others, id) })
}

func containsAll(ids, wanted []int32) bool {
	return !slices.ContainsFunc(wanted, func(id int32) bool { return !slices.Contains(ids, id) })
}
