// Keeps hosts of 0.1 and 0.2 away from stragglers and homes, which they know nothing of.
import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Compare, KeyValue } from '../../../core/contracts/store.ts'
import type { OwnerRecord } from '../actor-keys.ts'
import { type LiveHost, tokenOf, viewOf } from '../directory.ts'
import type { HomesRecord } from '../homes/home-map.ts'
import { briefly } from '../homes/mover-link.ts'
import type { Mover } from '../homes/mover.ts'
import type { Silo } from '../hosting/silo.ts'
import { hasLegacyHost, isLegacyHost } from './older-peers.ts'

const batchSize = 64

/** Fails once such a host has joined. `undefined` if one is listed already. */
export async function noLegacyHostJoins(silo: Silo): Promise<Compare | undefined> {
  const { keys } = silo.kind
  // In this order: such a host either shows in the list, or overwrites the key later.
  const [parts] = (await silo.insist(() => silo.store.range({ key: keys.parts }))).kvs
  const { kvs } = await silo.insist(() => readWholeRange(silo.store, prefixRange(keys.hosts)))
  return hasLegacyHost(viewOf(keys, 0, kvs)) ? undefined : writtenAt(keys.parts, parts?.modRevision ?? 0)
}

/** Hosts of 0.1 and 0.2 claim only owner keys that do not exist, so these become permanent. True if they all were already. */
export async function lockOutOldHosts(
  mover: Mover,
  { of }: HomesRecord,
  live: readonly KeyValue[],
): Promise<boolean> {
  const found = new Map(live.map((kv) => [kv.key, kv]))
  const open = of
    .map((_, partition) => mover.keys.owner(partition))
    .filter((key) => found.get(key)?.lease !== 0)
  const recordOf = (kv: KeyValue | undefined) => ({
    ...(kv && objectFromBytes<OwnerRecord>(kv.value)),
    token: kv && tokenOf(kv),
  })
  for (let at = 0; at < open.length; at += batchSize) {
    const some = open.slice(at, at + batchSize)
    await briefly(mover, () =>
      mover.parts.store.txn({
        compare: some.map((key) => writtenAt(key, found.get(key)?.modRevision ?? 0)),
        then: some.map((key) => putJson(key, recordOf(found.get(key)))),
      }),
    )
  }
  return open.length === 0
}

export function assertUpgraded(hosts: readonly LiveHost[]): void {
  const old = hosts.find(isLegacyHost)
  if (old !== undefined)
    throw refusal(
      'conflict',
      `the host '${old.program}' runs Althing 0.2 or earlier; upgrade all hosts before adding a home`,
    )
}
