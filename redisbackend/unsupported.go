package redisbackend

import "github.com/semserver/semserver/semaphore"

// checkSupported rejects requests that use groups, which only cluster mode implements. Options that are switched off pass.
func checkSupported(request semaphore.Request) error {
	switch r := request.(type) {
	case semaphore.Acquire:
		if r.Group != "" {
			return errNeedsClusterMode("GROUP")
		}
	case semaphore.Create:
		return checkSettings(r.Settings)
	case semaphore.Resize:
		return checkSettings(r.Settings)
	case semaphore.SetGroup:
		return errNeedsClusterMode("SEM.GROUP")
	case semaphore.Groups:
		return errNeedsClusterMode("SEM.GROUPS")
	case semaphore.Pause:
		if r.HasGroup {
			return errNeedsClusterMode("GROUP")
		}
	}
	return nil
}

func checkSettings(s semaphore.Settings) error {
	if s.GroupLimit.Value != 0 {
		return errNeedsClusterMode("GROUPLIMIT")
	}
	return nil
}

func errNeedsClusterMode(feature string) error {
	return semaphore.Errorf(semaphore.CodeInvalid, "%s is only available in cluster mode; this server runs with --redis", feature)
}
