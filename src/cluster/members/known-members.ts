import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import { decodeCheckedJson, encodeCheckedJson } from '../wal/checked-json.ts'

const fileName = 'known-members.json'
const formatVersion = 1

/**
 * A local file of each member's data folder id. It stops a member with a wiped disk from voting after a
 * restart, before the replicated records are available.
 */
export class KnownMembers {
  readonly #world: World
  readonly #file: string
  readonly #storageIds: Map<NodeId, string>
  #isWriting = false
  #isChanged = false

  private constructor(world: World, file: string, storageIds: Iterable<[NodeId, string]>) {
    this.#world = world
    this.#file = file
    this.#storageIds = new Map(storageIds)
  }

  /** Reads the list from disk. Throws `corrupt` if it is malformed. */
  static async read(world: World, directory: string): Promise<KnownMembers> {
    const { disk } = world
    const file = `${directory}/${fileName}`
    if (!(await disk.list(directory)).includes(fileName)) return new KnownMembers(world, file, [])
    const bytes = await disk.read(file)
    const content = decodeCheckedJson<{ members: [NodeId, string][] }>(file, bytes, formatVersion)
    return new KnownMembers(world, file, (content ?? damaged(file)).members)
  }

  storageIdOf(id: NodeId): string | undefined {
    return this.#storageIds.get(id)
  }

  /** Records the members' data folder ids, and saves them in the background. */
  note(members: Iterable<readonly [NodeId, string]>): void {
    for (const [id, storageId] of members) {
      if (this.#storageIds.get(id) === storageId) continue
      this.#storageIds.set(id, storageId)
      this.#isChanged = true
    }
    if (this.#isChanged && !this.#isWriting) void this.#write()
  }

  async #write(): Promise<void> {
    this.#isWriting = true
    try {
      while (this.#isChanged) {
        this.#isChanged = false
        const members = [...this.#storageIds].sort(([a], [b]) => a - b)
        await replaceFile(this.#world.disk, this.#file, encodeCheckedJson(formatVersion, { members }))
      }
    } catch (error) {
      // Retry with the next change or the next start. A failed disk stops the node through its log.
      this.#isChanged = true
      const reason = asAlthingError(error).message
      this.#world.logger.log(
        'warn',
        'could not save the list of known members to disk; trying again at the next membership change',
        { reason },
      )
    } finally {
      this.#isWriting = false
    }
  }
}

function damaged(file: string): never {
  throw new AlthingError(
    'corrupt',
    `${file} is damaged. Nothing was changed. This file identifies each member's data folder, which prevents a member that has lost its disk from voting. ` +
      'If no other member has lost its disk, remove this file and start the node again to recreate it',
    { details: { file, offset: 0 } },
  )
}
