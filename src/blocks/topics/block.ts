import type { Block } from '../declaration.ts'
import { topicInventory } from './topic-inventory.ts'
import { topicRequirements, TopicService } from './topic-service.ts'
import { topicAdapters } from './adapters/topic-adapters.ts'
import { topicPlugin } from './server/topic-plugin.ts'

export const topics = {
  services: {
    /** Partitioned, replayable logs with consumer groups. */
    topics: {
      needs: () => topicRequirements,
      create: (parts) => new TopicService(parts),
    },
  },
  adapters: { topics: () => topicAdapters },
  node: { topics: (node) => topicPlugin(node) },
  data: { topics: () => topicInventory },
  operations: { topics: () => import('./topic-operations.ts') },
  workloads: {
    log: () => import('./sim/log.ts'),
    topics: () => import('./sim/topics.ts'),
    events: () => import('./sim/events.ts'),
    feeds: () => import('./sim/feeds.ts'),
  },
} satisfies Block
