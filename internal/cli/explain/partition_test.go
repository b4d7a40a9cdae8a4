package explain

import "testing"

func TestCutPartition(t *testing.T) {
	for name, want := range map[string]string{"orders-1": "orders 1", "orders-1:0": "orders-1 0", "orders": " ", "orders:x": " "} {
		if topic, partition, _ := cutPartition(name); topic+" "+partition != want {
			t.Errorf("%s is topic %q and partition %q, want %q", name, topic, partition, want)
		}
	}
}
