// Entry points that robustness.mjs needs beside those of etcd's suite.
package robustness

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
)

// TestCatalog prints the names of all scenarios and faults.
func TestCatalog(t *testing.T) {
	for _, scenario := range scenarios.Regression(t) {
		fmt.Println("regression:", scenario.Name)
	}
	for _, scenario := range scenarios.Exploratory(t) {
		fmt.Println("random:", scenario.Name)
	}
	for _, fault := range failpoint.All() {
		fmt.Println("fault:", fault.Name())
	}
}

// TestChosenFault runs the random scenario $SCENARIO with the fault $FAULT.
func TestChosenFault(t *testing.T) {
	all, faults := scenarios.Exploratory(t), failpoint.All()
	chosen := all[slices.IndexFunc(all, func(s scenarios.TestScenario) bool { return s.Name == os.Getenv("SCENARIO") })]
	chosen.Failpoint = faults[slices.IndexFunc(faults, func(f failpoint.Failpoint) bool { return f.Name() == os.Getenv("FAULT") })]
	// These faults trigger their own compaction, and are available only if the traffic has none.
	if strings.HasPrefix(chosen.Failpoint.Name(), "compact") {
		chosen.Profile.Compaction = nil
	}
	chosen.Cluster.Logger = zaptest.NewLogger(t)
	cluster, err := e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(&chosen.Cluster))
	if err != nil {
		t.Fatal(err)
	}
	defer forcestopCluster(cluster)
	if err := failpoint.Validate(cluster, chosen.Failpoint, chosen.Profile); err != nil {
		t.Skip(err)
	}
	testRobustness(t.Context(), t, chosen.Cluster.Logger, chosen, cluster)
}
