import { lateModule } from '../../../core/base/late-module.ts'
import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

/** Opens the log of topics for each engine, and loads its code on first use. */
export const topicAdapters: EngineAdapters = {
  async clusterLog({ world, openPool, timeoutMs }) {
    const [{ BuiltInLog }, { ClusterTopics }] = await lateModule(() =>
      Promise.all([import('./built-in-log.ts'), import('./cluster-topics.ts')]),
    )
    return new BuiltInLog(world, new ClusterTopics(world, openPool(), timeoutMs), 'quorum-disk')
  },
  async localLog(options) {
    const { LocalTopics } = await lateModule(() => import('./local-topics.ts'))
    return await LocalTopics.open(options)
  },
  postgresLogSchema: async () => (await import('./postgres/log-schema.ts')).logSchema,
  postgresLog: async (access) => (await import('./postgres/postgres-topics.ts')).postgresLog(access),
  redisLog: async (options) => (await import('./redis/redis-topics.ts')).redisLog(options),
  natsLog: async (...settings) => (await import('./nats/nats-topics.ts')).natsLog(...settings),
}
