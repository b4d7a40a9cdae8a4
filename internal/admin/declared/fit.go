package declared

import "strconv"

// LimitReplicas fits the Set to a cluster with fewer brokers: no replication factor and no min.insync.replicas exceeds their number.
func (s *Set) LimitReplicas(brokers int) {
	limitInSync(s.Settings, brokers)
	for name, t := range s.Topics {
		limitInSync(t.Configs, brokers)
		t.Replicas = int16(min(int(t.Replicas), brokers))
		s.Topics[name] = t
	}
}

func limitInSync(configs Configs, brokers int) {
	const key = "min.insync.replicas"
	if value := configs[key]; value != nil {
		if n, err := strconv.Atoi(*value); err == nil && n > brokers {
			configs[key] = new(strconv.Itoa(brokers))
		}
	}
}
