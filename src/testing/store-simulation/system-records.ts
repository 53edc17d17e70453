import { prefixEnd, textFromBytes } from '../../core/base/bytes.ts'
import { type GroupDescriptor, groupKeys, isSettled, viewOf } from '../../cluster/groups/group-descriptor.ts'
import { type MemberRecord, memberKeys } from '../../cluster/members/member-record.ts'
import type { GroupView } from '../../protocols/machine.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'

/** Reads the cluster's records of its members and groups from the committed log of a simulation. */
export class SystemRecords {
  readonly #log: () => CommittedLog

  constructor(log: () => CommittedLog) {
    this.#log = log
  }

  get<T>(key: string): T | undefined {
    const [kv] = this.#log().model.range({ key }).kvs
    return kv && (JSON.parse(textFromBytes(kv.value)) as T)
  }

  member(id: NodeId): MemberRecord | undefined {
    return this.get<MemberRecord>(memberKeys.record(id))
  }

  get groups(): GroupDescriptor[] {
    return this.#list<GroupDescriptor>(groupKeys.prefix)
  }

  /** The view's revision is always 0. */
  viewOf(id: GroupId): GroupView | undefined {
    const group = this.get<GroupDescriptor>(groupKeys.descriptor(id))
    return group && viewOf(group, 0)
  }

  /** The group's first descriptor. A node that is behind still creates a replica of a group that has been removed. */
  firstDescriptorOf(id: GroupId): GroupDescriptor | undefined {
    const key = groupKeys.descriptor(id)
    for (const { change } of this.#log().commands)
      for (const event of change?.events ?? [])
        if (event.type === 'put' && event.kv.key === key)
          return JSON.parse(textFromBytes(event.kv.value)) as GroupDescriptor
    return undefined
  }

  /** Whether a member is leaving, or a group is moving between nodes. */
  get isChanging(): boolean {
    const isLeaving = this.#list<MemberRecord>(memberKeys.prefix).some(({ state }) => state === 'leaving')
    return isLeaving || this.groups.some((group) => !isSettled(group))
  }

  #list<T>(prefix: string): T[] {
    const { kvs } = this.#log().model.range({ key: prefix, end: prefixEnd(prefix) ?? null })
    return kvs.map(({ value }) => JSON.parse(textFromBytes(value)) as T)
  }
}
