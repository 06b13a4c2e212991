package plan

// NeededModels returns the indexes of the models whose score a rule uses without testing for it.
func (d *Decider) NeededModels(rule int) (models []int) {
	condition := d.conditions[rule]
	for _, variable := range condition.Uses {
		model := variable - len(d.event.Columns)
		if model >= 0 && model < len(d.Models) && !condition.Tests(variable) {
			models = append(models, model)
		}
	}
	return models
}
