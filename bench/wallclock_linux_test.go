package bench

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// shiftWallClock changes the time of day for one stopped process, by replacing clock_gettime in its private copy of the vDSO.
// A time namespace cannot shift that clock, and libfaketime does not reach a Go program.
func shiftWallClock(pid int, shift time.Duration) error {
	if runtime.GOARCH != "amd64" {
		return errors.New("shifting a clock needs amd64")
	}
	start, end, err := findVDSO(pid)
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	vdso := make([]byte, end-start)
	if _, err := memory.ReadAt(vdso, start); err != nil {
		return err
	}
	if err := replaceClockGettime(vdso, shift); err != nil {
		return err
	}
	_, err = memory.WriteAt(vdso, start)
	return err
}

func findVDSO(pid int) (start, end int64, _ error) {
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(mappings)) {
		if strings.Contains(line, "[vdso]") {
			_, err := fmt.Sscanf(line, "%x-%x", &start, &end)
			return start, end, err
		}
	}
	return 0, 0, errors.New("the process has no vDSO")
}

// replaceClockGettime puts a new function into the padding at the end of the vDSO, and a jump to it at the start of the old one.
func replaceClockGettime(vdso []byte, shift time.Duration) error {
	library, err := elf.NewFile(bytes.NewReader(vdso))
	if err != nil {
		return err
	}
	symbols, err := library.DynamicSymbols()
	if err != nil {
		return err
	}
	index := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "__vdso_clock_gettime" })
	if index < 0 {
		return errors.New("the vDSO has no clock_gettime")
	}
	withOperand := func(operand int, opcode ...byte) []byte {
		return binary.LittleEndian.AppendUint32(opcode, uint32(operand))
	}
	seconds := int(shift.Seconds())
	function := slices.Concat(
		withOperand(228, 0xb8),                 // mov eax, SYS_clock_gettime
		[]byte{0x0f, 0x05},                     // syscall
		[]byte{0x85, 0xff},                     // test edi, edi: CLOCK_REALTIME is 0
		[]byte{0x75, 0x07},                     // jnz to ret
		withOperand(seconds, 0x48, 0x81, 0x06), // add qword [rsi], seconds
		[]byte{0xc3},                           // ret
	)
	entry, padding := int(symbols[index].Value), len(vdso)-len(function)
	if slices.Max(vdso[padding:]) != 0 {
		return errors.New("the vDSO has no room for a function")
	}
	const jumpSize = 5
	copy(vdso[padding:], function)
	copy(vdso[entry:], withOperand(padding-entry-jumpSize, 0xe9)) // jmp
	return nil
}
