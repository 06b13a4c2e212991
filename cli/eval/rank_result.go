package eval

import (
	"strings"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// RankResult is what the evaluation of an app adds to a [RecommendResult].
type RankResult struct {
	Rank    string `json:"rank"`
	Variant string `json:"variant"`
	Score   string `json:"score"`
	// Lists counts all lists, of which TrainingLists precede the test period.
	Lists         int `json:"lists"`
	TrainingLists int `json:"trainingLists"`
	// These count the lists with an untrained model, a failed expression, an unavailable read, and no item.
	Fallbacks int `json:"fallbacks"`
	Failed    int `json:"failed"`
	Degraded  int `json:"degraded"`
	Empty     int `json:"empty"`
	// HidesRepeats says that repeats were tested although the ranking excludes a user's earlier items.
	HidesRepeats bool `json:"hidesRepeats"`

	NewItems NewItems `json:"newItems"`
}

// NewItems measures the rows of known users that are the first of their item. No baseline can list such an item.
type NewItems struct {
	Eligible int `json:"eligible"`
	Tested   int `json:"tested"`
	// Retrieval is nil without such rows.
	*Retrieval
}

func (n *NewItems) measure(cases []ratingCase) {
	var positions []int
	for _, c := range cases {
		positions = append(positions, c.granary)
	}
	n.Tested = len(cases)
	if n.Tested > 0 {
		n.Retrieval = new(retrieve("granary", positions, groupByUser(cases)))
	}
}

func (r *RankResult) count(list *appv1.Ranking) {
	r.Lists++
	r.Fallbacks += indicator(list.Fallback)
	r.Failed += indicator(len(list.Failed) > 0)
	r.Degraded += indicator(len(list.Unavailable) > 0)
	r.Empty += indicator(len(list.Items) == 0)
}

func (r *RankResult) addTo(report *Report) {
	n := r.NewItems
	report.Facts = append(report.Facts,
		Fact{"new items", english.Sprintf("%d of %d rows with a known user are tested separately", n.Tested, n.Eligible)},
		Fact{"lists", english.Sprintf("%d of %s, %d of them before the test period", r.Lists, r.Rank, r.TrainingLists)},
		Fact{"variant", strings.TrimPrefix(r.Variant+": "+r.Score, ": ")})
	if n.Retrieval != nil {
		report.Tables = append(report.Tables,
			Table{Title: "New items", Header: report.Tables[0].Header, Rows: [][]string{n.cells()}})
	}
	if r.HidesRepeats {
		report.Notes = append(report.Notes, "The ranking excludes a user's earlier items, which the baselines may list; "+
			"if users return to items, remove its exclude.")
	}
	note := func(lists int, text string) {
		if lists > 0 {
			report.Notes = append(report.Notes, english.Sprintf("%d of the lists %s.", lists, text))
		}
	}
	note(r.Fallbacks, "had no trained model, and used source.score")
	note(r.Failed, "lacked a value for where or score; pass --catalog FILE or --set "+r.Rank+":FIELD=VALUE")
	note(r.Degraded, "missed a read, because the node was too slow")
	note(r.Empty, "had no item; a filter on items may need --catalog FILE")
}
