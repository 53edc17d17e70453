import { textFromBytes } from '../../../core/base/bytes.ts'
import type { Partition } from '../../../core/contracts/log.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { type TopicEntry, topicsPrefix } from './log/topic-catalog.ts'
import { keysWithPrefix } from '../../../cluster/backup/backup-state.ts'

export interface ListedPartition extends Partition {
  readonly group: number
}

/** The partitions of all topics that a state of the cluster's own group lists. */
export function partitionsIn({ keys: { current } }: StoreState): ListedPartition[] {
  return keysWithPrefix(current, topicsPrefix).flatMap((key) => {
    const { settings, groups } = JSON.parse(textFromBytes((current.get(key) as KeyValue).value)) as TopicEntry
    return groups.map((group, partition) => ({ topic: settings.name, partition, group }))
  })
}

/** Topics for which `state` has the offsets of consumers, and which the cluster's own group does not list. */
export function topicsElsewhere(state: StoreState, own: StoreState): string[] {
  const held = new Set(partitionsIn(own).map(({ topic }) => topic))
  const consumed = keysWithPrefix(state.keys.current, '/althing/topics/').flatMap(
    (key) => /^\/althing\/topics\/([^/]+)\/groups\/[^/]+\/offsets\//.exec(key)?.[1] ?? [],
  )
  return [...new Set(consumed)].filter((topic) => !held.has(topic))
}
