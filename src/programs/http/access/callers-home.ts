import { refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { currentCaller } from '../../../server/http/access/caller-context.ts'
import type { HttpAccess } from './http-access.ts'

/** The node opens a home with its own credentials. A caller may use only the keys there that it may use in the main store. */
function callersHome(home: Store, access: HttpAccess): Store {
  const refuse = (): never => {
    throw refusal('permission-denied', 'the HTTP API can only read and write the keys of a home')
  }
  return {
    capabilities: home.capabilities,
    range: async (request, options) =>
      await home.range(access.authorizeOwnRead(currentCaller().principal, request), options),
    txn: async (request, options) => {
      access.authorizeTxn(currentCaller().principal, request)
      return await home.txn(request, options)
    },
    grantLease: refuse,
    keepLeaseAlive: refuse,
    revokeLease: refuse,
    leases: refuse,
    compact: refuse,
    watch: refuse,
    close: async () => {},
  }
}

type OpenHome = (name: string) => Promise<Store>

/** One object for each connection. After a refusal, a new one would mean that the home has been reconnected. */
export function callersHomes(open: OpenHome, access: HttpAccess): OpenHome {
  const known = new WeakMap<Store, Store>()
  return async (name) => {
    const home = await open(name)
    const guarded = known.get(home) ?? callersHome(home, access)
    known.set(home, guarded)
    return guarded
  }
}
