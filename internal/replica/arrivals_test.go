package replica

import (
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestArrivalsBoundTheTimeInTheLog(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			const inherited = 5
			random, a := rand.New(rand.NewPCG(seed, 0)), &arrivals{began: time.Now()}
			var appended []time.Time
			for range 2000 {
				time.Sleep(time.Duration(random.Int64N(int64(time.Minute) >> random.IntN(12))))
				a.note(Offset(inherited + len(appended)))
				if failed := random.IntN(10) == 0; !failed {
					appended = append(appended, time.Now())
				}
			}
			for i, at := range appended {
				least, most := a.storedFor(Offset(inherited + i))
				if age := time.Since(at); least > age || most < age || most-least > age+2*arrivalStep {
					t.Fatalf("seed %d: record %d is %v old, but is said to be %v to %v old", seed, i, age, least, most)
				}
			}
			if least, most := a.storedFor(inherited - 1); least != time.Since(a.began) || most != math.MaxInt64 {
				t.Errorf("seed %d: a record of an earlier leader is said to be %v to %v old", seed, least, most)
			}
			if len(a.spans) > arrivalSpansMax {
				t.Errorf("seed %d: %d spans", seed, len(a.spans))
			}
		})
	}
}
