package scatter

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// keeps I1
func TestGatherKeepsOrderAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDown, began := errors.New("down"), time.Now()
		pending := Ask([]int{3, 1, 2}, 2, func(id int) (int, error) {
			time.Sleep(time.Duration(id) * time.Second)
			if id == 1 {
				return 0, errDown
			}
			return 10 * id, nil
		})
		if waited := time.Since(began); waited > 0 {
			t.Errorf("Ask waited for %v", waited)
		}
		want := []Answer[int, int]{{3, 30, nil}, {1, 0, errDown}, {2, 20, nil}}
		if got := pending.Gather(); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestAskBoundsItsQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		Ask(make([]int, 5), 2, func(int) (int, error) {
			time.Sleep(time.Second)
			return 0, nil
		}).Gather()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("five questions of a second, two at once, took %v", took)
		}
	})
}
