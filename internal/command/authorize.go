package command

import (
	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/semaphore"
)

// Errors in Redis's wording, as far as Redis has them.
var (
	errNoKeyPermission = semaphore.Errorf("NOPERM", "this user has no permissions to access one of the keys used as arguments")
	errGroupRequired   = semaphore.Errorf("NOPERM", "this user must name a GROUP")
	errNeedsAllGroups  = semaphore.Errorf("NOPERM", "FORCE ends the permits of all groups, but the user may use only some")
	errNeedsAllKeys    = semaphore.Errorf("NOPERM", "this command concerns all semaphores, but the user may access only some; add ~*")
)

// Authorize checks that user may run cmd, and may access its key. The args follow the command's name. Call it before
// Parse, so that a user without permission learns nothing about the arguments.
func Authorize(user *acl.User, cmd *Spec, args [][]byte) error {
	switch {
	case cmd.Has(NoAuth | NoACL):
		return nil
	case !user.CanRun(cmd.fullName):
		return errNoCommandPermission(cmd.fullName)
	case cmd.keyAccess != 0 && !user.CanAccessKey(args[0], cmd.keyAccess):
		return errNoKeyPermission
	case cmd.AllKeys != 0 && !user.CanAccessAllKeys(cmd.AllKeys):
		return errNeedsAllKeys
	}
	return nil
}

// AuthorizeCall makes the checks that need a parsed call: of its privileged option, and of its group. It can change the
// call's request.
func AuthorizeCall(user *acl.User, call *Call) error {
	if call.usesPrivilege && !user.CanRun(call.Spec.privileged.permission) {
		// A template's capacity overrules CAPACITY, so the option needs no permission. But the semaphore may be older
		// than the template, so the request must not bring its number.
		acquire, isAcquire := call.Request.(semaphore.Acquire)
		if !isAcquire || !acquire.HasTemplateCapacity() {
			return errNoCommandPermission(call.Spec.privileged.permission)
		}
		acquire.Create = false
		acquire.Capacity = 0
		call.Request = acquire
	}
	if template := semaphore.TraitsOf(call.Request).Template; template != nil {
		couldCreateByAcquire := user.CanRun("sem.acquire") && (template.Capacity.Set || user.CanRun("sem.create"))
		if !couldCreateByAcquire {
			call.Request = semaphore.WithoutTemplate(call.Request)
		}
	}
	if user.HasGroupRules() {
		call.Request = semaphore.WithOnlyGroups(call.Request, user.Groups())
	}
	return authorizeGroup(user, call.Request)
}

// AuthorizeWait checks that user may go on waiting with a call that is queued. The users may have been reloaded since.
func AuthorizeWait(user *acl.User, call *Call) error {
	key := []byte(call.Request.Semaphore())
	if err := Authorize(user, call.Spec, [][]byte{key}); err != nil {
		return err
	}
	return authorizeGroup(user, call.Request)
}

// authorizeGroup applies the user's rules for groups to a request. An Acquire without GROUP names the group "".
func authorizeGroup(user *acl.User, request semaphore.Request) error {
	if request == nil || !user.HasGroupRules() {
		return nil
	}

	traits := semaphore.TraitsOf(request)
	if traits.Scope == semaphore.ScopeGroup && !user.CanNameGroup(traits.Group) {
		return errNoGroupPermission(traits.Group)
	}
	if traits.Scope != semaphore.ScopeAllGroups {
		return nil
	}
	if _, isPause := request.(semaphore.Pause); isPause {
		return errGroupRequired
	}
	return errNeedsAllGroups
}

func errNoCommandPermission(command string) error {
	return semaphore.Errorf("NOPERM", "this user has no permissions to run the '%s' command", command)
}

func errNoGroupPermission(group string) error {
	if group == "" {
		return errGroupRequired
	}
	return semaphore.Errorf("NOPERM", "this user has no permissions to use the group '%s'", Escape(group))
}
