package reckon

import "testing"

func TestLatestDecisionTellsWhetherAStateIsIncomplete(t *testing.T) {
	var recent recentFolds
	for step, isWhole := range []bool{true, false, true} {
		recent.addDecision(foldKey{stream: "orders-1", version: 7, isAppended: step == 1}, nil, isWhole)
		if isIncomplete := recent.isIncomplete("orders-1", 7); isIncomplete == isWhole {
			t.Fatalf("after decision %d, isIncomplete is %v", step, isIncomplete)
		}
	}
}
