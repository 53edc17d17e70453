import type { Mutation } from './mutation.ts'

const test = '../test/console/access.test.ts'

export const consoleMutations: readonly Mutation[] = [
  {
    name: 'console-admits-any-truthy-answer',
    file: 'programs/console/mounted-console.ts',
    find: "permission !== true && permission !== 'read-only'",
    replace: '!permission',
    source: 'an authorize function that returns the signed-in customer',
    test,
  },
  {
    name: 'read-only-console-allows-posts',
    file: 'programs/console/console-guard.ts',
    find: "route.id !== 'login'",
    replace: "request.method !== 'POST'",
    source: 'the exception for signing in covers every POST',
    test,
  },
  {
    name: 'console-trusts-sibling-origins',
    file: 'programs/http/access/origin-guard.ts',
    find: "site !== null && site !== 'same-origin' && site !== 'none'",
    replace: "site === 'cross-site'",
    source: 'browsers send SameSite cookies from other subdomains and ports',
    test,
  },
  {
    name: 'owner-stores-a-broken-body',
    file: 'engines/local/owner-protocol.ts',
    find: `throw new Error("the connection to the data folder's control socket was closed")`,
    replace: 'return',
    source: 'a command that is killed during an upload',
    test: 'engines/local/owner-client.test.ts',
  },
]
