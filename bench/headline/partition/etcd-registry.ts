import { EtcdServers } from '../../../test/engines/servers/etcd-servers.ts'
import type { Registry } from './registries.ts'
import { fetchJson, type RegistryClient, timeoutsMs, ttlSeconds } from './registry-client.ts'

interface Range {
  readonly header: { readonly revision: string }
  readonly kvs?: readonly Readonly<Record<'key' | 'value' | 'mod_revision', string>>[]
}

/** `WithRequireLeader` of etcd's own client: a member without a leader fails at once. */
const requireLeader = { 'grpc-metadata-hasleader': 'true' }

/** Three members with pre-vote; the leader is cut off. */
export async function openEtcd(): Promise<Registry> {
  const servers = await EtcdServers.start({ members: 3, canIsolate: true, flags: { 'pre-vote': 'true' } })
  return {
    name: `etcd ${servers.version}`,
    client: { renew: renewer(), list },
    addresses: servers.addresses,
    cut: async () => {
      const leader = await servers.leader()
      await servers.isolate(leader)
      return leader
    },
    heal: () => servers.rejoin(),
    close: () => servers.stop(),
  }
}

function post<Reply>(
  url: string,
  body: object,
  signal: AbortSignal,
  headers: Record<string, string> = requireLeader,
): Promise<Reply> {
  return fetchJson(url, { method: 'POST', body: JSON.stringify(body), headers, signal })
}

/** Each instance keeps one lease alive, and writes its key only when it has changed. */
function renewer(): RegistryClient['renew'] {
  const stored = new Map<string, { readonly ID: string; readonly count: number }>()
  return async (address, id, count) => {
    const signal = AbortSignal.timeout(timeoutsMs.write)
    const api = `http://${address}/v3`
    const last = stored.get(id)
    const renewal =
      last && (await post<{ result?: { TTL?: string } }>(`${api}/lease/keepalive`, { ID: last.ID }, signal))
    const alive = renewal?.result?.TTL === undefined ? undefined : last
    if (alive?.count === count) return
    const { ID } = alive ?? (await post<{ ID: string }>(`${api}/lease/grant`, { TTL: ttlSeconds }, signal))
    await post(`${api}/kv/put`, { key: btoa(id), value: btoa(String(count)), lease: ID }, signal)
    stored.set(id, { ID, count })
  }
}

async function list(address: string): ReturnType<RegistryClient['list']> {
  const url = `http://${address}/v3/kv/range`
  const all = { key: btoa('\0'), range_end: btoa('\0') }
  const deadline = AbortSignal.timeout(timeoutsMs.read)
  const fresh = await post<Range>(url, all, AbortSignal.timeout(timeoutsMs.quorumRead)).catch(() => undefined)
  const { header, kvs = [] } = fresh ?? (await post<Range>(url, { ...all, serializable: true }, deadline, {}))
  const entries = kvs.map(
    (kv) => [atob(kv.key), { count: Number(atob(kv.value)), revision: Number(kv.mod_revision) }] as const,
  )
  return { stale: fresh === undefined, revision: Number(header.revision), entries: new Map(entries) }
}
