package serve

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutputThatNobodyReadsHoldsUpOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, pipe := io.Pipe()
		w, began := &impatientWriter{out: pipe}, time.Now()
		for i := range 3 {
			fmt.Fprintln(w, "line", i)
		}
		if took := time.Since(began); took != outputWaitMax {
			t.Errorf("three writes took %v", took)
		}
		read := make(chan string)
		go func() {
			all, err := io.ReadAll(reader)
			read <- fmt.Sprint(string(all), err)
		}()
		synctest.Wait()
		fmt.Fprintln(w, "later")
		if err := pipe.Close(); err != nil {
			t.Fatal(err)
		}
		if got, want := <-read, "line 0\nquire: 2 messages were dropped, because nothing read this output\nlater\n<nil>"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
