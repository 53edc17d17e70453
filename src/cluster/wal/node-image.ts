import { isBehind } from '../../protocols/raft/log-position.ts'
import type { HardState } from '../../protocols/raft/types.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { GroupStart, Item } from './items.ts'
import { LogImage } from './log-image.ts'
import { RemovedGroups } from './removed-groups.ts'
import { isSameRetired, type RetiredGroup } from './retired-groups.ts'

/** One group's state, as rebuilt from the log. */
export interface GroupImage {
  readonly log: LogImage
  readonly initialConfiguration: GroupBeginning
}

/** Rebuilds all groups of a node during recovery, by applying the segments' items in order. It does no I/O. */
export class NodeImage {
  readonly groups = new Map<GroupId, GroupImage>()
  readonly removed = new RemovedGroups()
  /** The state kept from retired replicas, even of groups that have a new replica. */
  readonly retired = new Map<GroupId, RetiredGroup>()

  start(group: GroupId, { nextIndex, hardState, initialConfiguration }: GroupStart): void {
    this.groups.set(group, {
      log: new LogImage(nextIndex, hardState, initialConfiguration.protocol),
      initialConfiguration,
    })
  }

  /** Applies the first record of the oldest segment. Returns a description of any problem. */
  begin(items: readonly Item[]): string | undefined {
    for (const item of items) {
      if (item.type === 'group') this.start(item.group, item.start)
      else if (item.type === 'gone') this.removed.add(item.group, item.last)
      else if (item.type === 'retired') this.retired.set(item.group, item.kept)
      else return `the first record holds an item of type ${item.type}`
    }
    return undefined
  }

  /** Checks a later segment's first record against the state so far. Returns a description of any difference. */
  compare(items: readonly Item[]): string | undefined {
    const groups = items.filter((item) => item.type === 'group')
    if (groups.length !== this.groups.size)
      return `the segment lists ${groups.length} groups, but the log before it has ${this.groups.size}`
    for (const { group, start } of groups) {
      const problem = this.#compareGroup(group, start)
      if (problem !== undefined) return problem
    }
    const gone = items.filter((item) => item.type === 'gone').map(({ group, last }) => `${group}-${last}`)
    const removed = this.removed.runs.map(({ first, last }) => `${first}-${last}`)
    if (gone.join() !== removed.join()) return 'the groups that were removed are not the same'
    return this.#compareRetired(items.filter((item) => item.type === 'retired'))
  }

  /** Applies an item, or returns why it cannot follow the earlier ones. */
  apply(item: Item): string | undefined {
    switch (item.type) {
      case 'created':
        return this.#create(item.group, item.initialConfiguration)
      case 'removed':
        return this.#remove(item.group)
      case 'retired':
        return this.#retire(item.group, item.kept)
      case 'group':
      case 'gone':
        return `an item of type ${item.type} is allowed only in the first record of a segment`
      default: {
        const group = this.groups.get(item.group)
        if (group === undefined) return `group ${item.group} does not exist`
        return group.log.apply(item)
      }
    }
  }

  #create(group: GroupId, initialConfiguration: GroupBeginning): string | undefined {
    if (this.groups.has(group) || this.removed.has(group)) return `group ${group} is made a second time`
    const hardState = this.retired.get(group)?.hardState ?? { term: 0, vote: 0 }
    this.start(group, { nextIndex: 1, hardState, initialConfiguration })
    return undefined
  }

  #remove(group: GroupId): string | undefined {
    const wasLive = this.groups.delete(group)
    const wasRetired = this.retired.delete(group)
    this.removed.add(group)
    return wasLive || wasRetired ? undefined : `group ${group}, which is removed, does not exist`
  }

  #retire(group: GroupId, kept: RetiredGroup): string | undefined {
    const image = this.groups.get(group)
    if (image === undefined) return `group ${group}, which is retired, does not exist`
    const previous = this.retired.get(group)
    if (previous !== undefined && isBehind(kept.last.index, kept.last.term, previous.last))
      return `group ${group} is retired at an earlier end of its log than the last time`
    this.groups.delete(group)
    this.retired.set(group, kept)
    return compareHardState(group, 'is retired', kept.hardState, image.log.hardState)
  }

  #compareRetired(items: readonly Extract<Item, { type: 'retired' }>[]): string | undefined {
    const isSame = ({ group, kept }: (typeof items)[number]): boolean => {
      const known = this.retired.get(group)
      return known !== undefined && isSameRetired(kept, known)
    }
    return items.length === this.retired.size && items.every(isSame)
      ? undefined
      : 'what is kept of retired groups is not the same'
  }

  #compareGroup(group: GroupId, { hardState }: GroupStart): string | undefined {
    const image = this.groups.get(group)
    if (image === undefined) return `group ${group} goes on, but does not exist`
    return compareHardState(group, 'goes on', hardState, image.log.hardState)
  }
}

function compareHardState(
  group: GroupId,
  verb: string,
  stated: HardState,
  { term, vote }: HardState,
): string | undefined {
  if (stated.term === term && stated.vote === vote) return undefined
  return `group ${group} ${verb} with term ${stated.term} and vote ${stated.vote}, not with ${term} and ${vote}`
}
