package installation

import "context"

// SettingsCheck returns a function that reports settings of the database's server that endanger data or calls. It logs the beginning and the
// end of each warning. It needs i.Advice.
func (i *Installation) SettingsCheck(setMetric func(setting string, unsafe bool)) func(context.Context) {
	warned := make(map[string]bool) // by setting
	return func(ctx context.Context) {
		all, _ := i.Advice(ctx) // if the database does not answer in time, the start goes on, and other parts report it
		for _, a := range all {
			unsafe := a.Warning != ""
			switch {
			case unsafe && !warned[a.Setting]:
				i.config.Log.Warn(a.Warning)
			case !unsafe && warned[a.Setting]:
				i.config.Log.Info("the database's setting " + a.Setting + " is safe again")
			}
			warned[a.Setting] = unsafe
			setMetric(a.Setting, unsafe)
		}
	}
}
