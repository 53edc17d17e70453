import { refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { SystemEntry, SystemStore } from '../node/system-store.ts'
import { type GroupDescriptor, groupKeys } from './group-descriptor.ts'

/** The cluster's groups, according to this node's replica of the default store. */
export class KnownGroups {
  readonly #system: SystemStore
  #byId: ReadonlyMap<GroupId, GroupDescriptor> | undefined
  #byName: ReadonlyMap<string, SystemEntry<GroupDescriptor>> | undefined

  /** `changed` is called one event loop turn after any group may have changed. */
  constructor(world: World, system: SystemStore, changed: () => void) {
    this.#system = system
    let isAnnounced = false
    system.follow(groupKeys.prefix, () => {
      this.#byId = this.#byName = undefined
      if (isAnnounced) return
      isAnnounced = true
      world.timers.immediate(() => {
        isAnnounced = false
        changed()
      })
    })
  }

  get all(): ReadonlyMap<GroupId, GroupDescriptor> {
    this.#byId ??= new Map([...this.#entries.values()].map(({ value }) => [value.id, value]))
    return this.#byId
  }

  named(name: string): GroupDescriptor | undefined {
    return this.#entries.get(name)?.value
  }

  require(name: string): GroupDescriptor {
    const group = this.named(name)
    if (group === undefined) throw refusal('not-found', `there is no group ${name}`)
    return group
  }

  /** Returns the revision of the last change to a group's settings or placement, or 0 for an unknown group. */
  revisionOf(name: string): number {
    return this.#entries.get(name)?.modRevision ?? 0
  }

  get #entries(): ReadonlyMap<string, SystemEntry<GroupDescriptor>> {
    this.#byName ??= new Map(
      this.#system.list<GroupDescriptor>(groupKeys.prefix).map((entry) => [entry.value.name, entry]),
    )
    return this.#byName
  }
}
