package sqlvalue

// LabelledOwnerColumn is in the synced copy of events that give labels. It stands for the owner of the labelled event,
// in a form that can replace the owner in a row id.
const LabelledOwnerColumn = "_granary_labelled"
