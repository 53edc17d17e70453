import { engineKindOf } from '../open/open-engine.ts'
import type { CheckServer, ServerCheck } from '../server-checks.ts'
import { EtcdStore } from './etcd-store.ts'
import { leavesLeasesToSuccessor, mayServeStaleReads, type ServerVersion } from './server-version.ts'

/** The checks of `althing doctor` for an etcd cluster. */
export const plugin: CheckServer = async (url, world) => {
  const { store } = await engineKindOf(url).open(url, { world }, {})
  try {
    const { version, members } = await EtcdStore.describe(store as EtcdStore)
    return [...checksOf(version, members, url.split(',').length)]
  } finally {
    await store.close()
  }
}

/** `members` is 0 if this user may not list them. */
function* checksOf(version: ServerVersion, members: number, listed: number): Generator<ServerCheck> {
  const severity = 'warning'
  if (members === 1)
    yield { severity: 'ok', message: 'etcd has one member, so nothing takes over if it fails' }
  else if (mayServeStaleReads(version))
    yield {
      severity,
      message: `etcd ${version.join('.')} can ${leavesLeasesToSuccessor(version) ? '' : 'end leases early and '}serve stale reads when a member stalls`,
      advice: 'upgrade to 3.4.42, 3.5.28, 3.6.9 or later',
    }
  if (listed < members)
    yield {
      severity,
      message: `the URL names ${listed} of ${members} members of the etcd cluster, so the client cannot fail over to the others`,
      advice: 'list every member, unless the address is that of a proxy',
    }
}
