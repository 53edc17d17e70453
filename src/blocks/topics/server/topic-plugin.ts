import { PartitionHost } from './log/partition-host.ts'
import { ReadPacer } from './log/read-pacer.ts'
import { TopicCatalog, logModel } from './log/topic-catalog.ts'
import { topicMethod } from './topic-calls.ts'
import { TopicRegistry } from './topic-registry.ts'
import { serveTopics, type TopicCaller } from './topic-server.ts'
import { needRange } from '../../../cluster/access/requirements.ts'
import type { NodePlugin, PluginNode } from '../../../cluster/node/node-plugin.ts'
import { auditedOperation } from '../../../cluster/operating/audited-operation.ts'
import type { OperatorCalls } from '../../../cluster/operating/operator-calls.ts'
import type { ServedSession } from '../../../cluster/serving/client-session.ts'
import type { OwnedRequest } from '../../../cluster/serving/session-access.ts'
import { topicSource } from './backup-topics.ts'
import { sealKey, sealsIn } from '../../../core/contracts/seals.ts'

/** The node plugin that hosts topic partitions and serves their clients. */
export function topicPlugin({ options: { world, log }, address, callsOf, home }: PluginNode): NodePlugin {
  const pacer = new ReadPacer(world)
  let catalog: TopicCatalog | undefined
  return {
    models: {
      [logModel]: (start, group) =>
        PartitionHost.open(start, {
          ...log,
          world,
          pacer,
          address,
          settings: () => catalog?.settingsOf(group),
          fetch: async (from, offset) =>
            (await callsOf(from).operate('segments.read', { group, offset })) as Uint8Array,
        }),
    },
    start(cluster) {
      catalog = new TopicCatalog(cluster.system)
      const topicNode = { ...cluster, catalog, seals: () => sealsIn(home().model.get(sealKey)) }
      const { leaderCalls, ownCalls } = new TopicRegistry({ ...cluster, catalog })
      return {
        leaderCalls,
        ownCalls,
        forBackup: () => topicSource,
        method: topicMethod,
        repeatable: ['topic.create'],
        objection: (group, order) =>
          order === 'remove' && group.startsWith('topic:')
            ? 'is a partition of a topic: remove the topic'
            : undefined,
        serve(request, session) {
          session.gate.assertNotDraining()
          serveTopics(topicNode, request.body, callerOf(request, session, cluster.operators))
        },
      }
    },
  }
}

function callerOf(
  { id, ref }: OwnedRequest,
  { access, gate, replies }: ServedSession,
  operators: OperatorCalls,
): TopicCaller {
  // The permissions on a topic are those on one key of the default store, next to its groups' keys.
  const check = (topic: string, permission: 'read' | 'write') => () =>
    access.authorize(ref, `topic.${permission}`, (principal) =>
      needRange(principal.rightsIn(undefined), permission, { key: `/althing/topics/${topic}/messages` }),
    )
  return {
    whenAllowed: (topic, permission, work) => gate.whenAllowed(id, check(topic, permission), work),
    may: (topic, permission) => access.rehearse(check(topic, permission)) === undefined,
    operate: (name, argument) => {
      const caller = { name: access.nameOf(ref), remoteAddress: access.remoteAddress }
      return auditedOperation(access.control.audit, { name, argument, caller }, () =>
        operators.call([name, argument], caller),
      )
    },
    done: (error, answer) => replies.reply(id, error, () => answer),
  }
}
