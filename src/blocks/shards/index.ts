// Sharded stores: admin calls, sessions and quorum explanations. Programs get the service as `althing.shards`, and a
// store from `open('althing://…?shards=NAME')`.
export type * from '../../core/contracts/shards.ts'
export { explainQuorum, type QuorumChoice, type QuorumExplanation } from './explain-quorum.ts'
export { openShardedStore } from '../open-sharded-store.ts'
export type { ShardedStoreOptions } from '../../engines/engine-adapters.ts'
export { Session } from '../../core/store/session.ts'
export { shardRequirements, ShardService } from './shard-service.ts'
