import type { KeyDriver, LoadTarget, PutDriver, StoreDriver } from '../cluster.ts'
import { openOurs } from '../our-driver.ts'
import { EtcdDriver } from '../peers/etcd-driver.ts'
import { openNats } from '../peers/nats-driver.ts'
import { openOurShards, openRedisCluster } from '../shards/shard-drivers.ts'

export async function connectStore(target: LoadTarget): Promise<StoreDriver> {
  if (target.kind === 'althing') return await openOurs(target.addresses)
  if (target.kind === 'etcd') return new EtcdDriver(target.addresses[0] as string)
  throw new Error(`${target.kind} is no store with reads and watches here`)
}

export async function connect(target: LoadTarget): Promise<PutDriver | KeyDriver | StoreDriver> {
  if (target.shards !== undefined) return await openOurShards(target.addresses, target.shards)
  if (target.kind === 'redis-cluster') return await openRedisCluster(target.addresses[0] as string)
  return target.kind === 'nats' ? await openNats(target.addresses[0] as string) : await connectStore(target)
}
