package spec

var (
	TestHookOptions = &testHookOptions
	StepKeys        = stepKeys
	TypeNames       = typeNames
	ListTypes       = listTypes
)
