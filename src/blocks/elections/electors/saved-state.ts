import { AlthingError, ifError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { replaceFile } from '../../../core/contracts/replace-file.ts'

/** An election machine's durable state: one file that is replaced atomically, in a folder that one process locks. */
export class SavedState {
  readonly #world: World
  readonly #folder: string
  #lock: { release(): Promise<void> } | undefined

  constructor(world: World, folder: string) {
    this.#world = world
    this.#folder = folder
  }

  /** Returns the last saved state, if any. Rejects with `conflict` if another process has locked the folder. */
  async open(): Promise<Uint8Array | undefined> {
    const { disk } = this.#world
    await disk.makeDirectory(this.#folder)
    this.#lock = await disk.lock(this.#folder)
    return await disk.read(`${this.#folder}/state`).catch(ifError('not-found'))
  }

  /** Resolves once the state is durable. After `disk-failed` the content is unknown, so the elector must stop. */
  async save(state: Uint8Array): Promise<void> {
    try {
      await replaceFile(this.#world.disk, `${this.#folder}/state`, state)
    } catch (cause) {
      throw new AlthingError(
        'disk-failed',
        `the state of an election could not be saved in ${this.#folder}`,
        { cause },
      )
    }
  }

  async close(): Promise<void> {
    await this.#lock?.release()
    this.#lock = undefined
  }
}
