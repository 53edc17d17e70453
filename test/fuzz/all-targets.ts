import { type Area, areas, type FuzzTarget } from './fuzz-target.ts'
import { actorTargets } from './targets/actor-targets.ts'
import { blobTargets } from './targets/blob-targets.ts'
import { convergentTargets } from './targets/convergent-targets.ts'
import { logTargets, snapshotTargets } from './targets/disk-targets.ts'
import { dnsTargets } from './targets/dns-targets.ts'
import { etcdJsonTarget } from './targets/etcd-json-target.ts'
import { etcdTargets } from './targets/etcd-targets.ts'
import { fileTargets } from './targets/file-targets.ts'
import { httpTargets } from './targets/http-targets.ts'
import { kafkaTarget } from './targets/kafka-target.ts'
import { messageTargets } from './targets/message-targets.ts'
import { partitionTargets } from './targets/partition-targets.ts'
import { s3Targets } from './targets/s3-targets.ts'
import { shardTargets } from './targets/shard-targets.ts'
import { storedTargets } from './targets/stored-targets.ts'
import { streamTargets } from './targets/stream-targets.ts'
import { textTargets } from './targets/text-targets.ts'
import { wireTargets } from './targets/wire-targets.ts'
import { zooKeeperTargets } from './targets/zookeeper-targets.ts'

const makers: Readonly<Record<Area, () => FuzzTarget[] | Promise<FuzzTarget[]>>> = {
  wire: async () => [
    ...wireTargets(),
    ...dnsTargets(),
    ...partitionTargets(),
    ...streamTargets(),
    ...actorTargets(),
    ...fileTargets(),
    ...shardTargets(),
    ...convergentTargets(),
    ...blobTargets(),
    ...s3Targets(),
    ...etcdTargets(),
    etcdJsonTarget(),
    ...zooKeeperTargets(),
    ...messageTargets(),
    ...storedTargets(),
    await kafkaTarget(),
  ],
  log: logTargets,
  snapshot: snapshotTargets,
  http: httpTargets,
  text: textTargets,
}

/** The targets of an area, of all areas, or the one of that name. They are to be closed. */
export async function openTargets(name: string): Promise<FuzzTarget[]> {
  if ((areas as readonly string[]).includes(name)) return makers[name as Area]()
  const found: FuzzTarget[] = []
  for (const area of areas) {
    const made = await makers[area]()
    if (name === 'all') found.push(...made)
    else {
      const chosen = made.find((target) => target.name === name)
      await closeTargets(made.filter((target) => target !== chosen))
      if (chosen !== undefined) return [chosen]
    }
  }
  return found
}

export async function closeTargets(targets: readonly FuzzTarget[]): Promise<void> {
  for (const target of targets) await target.close?.()
}
