// The history of an etcd, through its JSON gateway. Blocks store revisions in their values, so each revision is replayed.
import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'

interface Change {
  readonly type?: 'DELETE'
  /** Key and value are in Base64. */
  readonly kv: {
    readonly key: string
    readonly value?: string
    readonly lease?: string
    readonly mod_revision: string
  }
}

export interface EtcdDump {
  readonly leases: readonly { readonly ID: string; readonly TTL: string }[]
  /** The changes of each revision, from revision 2 on. */
  readonly revisions: readonly (readonly Change[])[]
}

interface Reply {
  readonly header: { readonly revision: string }
  readonly leases?: readonly { readonly ID: string }[]
  readonly grantedTTL?: string
}

async function post(address: string, path: string, body: object): Promise<Response> {
  const response = await fetch(`http://${address}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`etcd refused ${path}: ${await response.text()}`)
  return response
}

const call = async (address: string, path: string, body: object): Promise<Reply> =>
  (await (await post(address, path, body)).json()) as Reply

export async function dumpEtcd(address: string): Promise<EtcdDump> {
  const { header, leases: alive = [] } = await call(address, 'lease/leases', {})
  const leases = []
  for (const { ID } of alive)
    leases.push({ ID, TTL: (await call(address, 'lease/timetolive', { ID })).grantedTTL ?? '1' })
  const everything = { key: 'AA==', range_end: 'AA==', start_revision: 1 }
  const watch = await post(address, 'watch', { create_request: everything })
  const input = Readable.from(watch.body ?? [])
  const revisions: Change[][] = []
  for await (const line of createInterface({ input })) {
    const { result } = JSON.parse(line) as { result: { events?: Change[]; canceled?: boolean } }
    assert.ok(!result.canceled, 'the history was compacted')
    for (const change of result.events ?? [])
      (revisions[Number(change.kv.mod_revision) - 2] ??= []).push(change)
    if (revisions.length + 1 >= Number(header.revision)) break
  }
  input.on('error', () => {}).destroy()
  return { leases, revisions }
}

export async function loadEtcd(address: string, { leases, revisions }: EtcdDump): Promise<void> {
  // A lease that ended during the replay would shift the revisions.
  for (const { ID, TTL } of leases)
    await call(address, 'lease/grant', { ID, TTL: Math.max(Number(TTL), 300) })
  const alive = new Set<string | undefined>(leases.map(({ ID }) => ID))
  for (const changes of revisions) {
    const success = changes.map(({ type, kv: { key, value, lease } }) =>
      type === 'DELETE'
        ? { request_delete_range: { key } }
        : { request_put: { key, value, lease: alive.has(lease) ? lease : undefined } },
    )
    assert.equal((await call(address, 'kv/txn', { success })).header.revision, changes[0]?.kv.mod_revision)
  }
}
