const tokenKey = 'granary.token';

/** The credential of this tab. It is never put in a cookie or a URL, so the browser does not send it by itself. */
class Session {
  token = sessionStorage.getItem(tokenKey) ?? '';
  active = $state(false);
  /** Empty if the node does not ask for a credential. */
  principal = $state('');
  roles = $state<string[]>([]);
  /** Why the last session ended, unless the user signed out. */
  endedBecause = $state('');

  begin(principal = '', roles: string[] = []) {
    sessionStorage.setItem(tokenKey, this.token);
    Object.assign(this, { active: true, principal, roles, endedBecause: '' });
  }

  end(because = '') {
    sessionStorage.removeItem(tokenKey);
    Object.assign(this, { active: false, token: '', endedBecause: because });
  }
}

export const session = new Session();
