import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { LiveSet, ServiceDirectory, ServiceInstance } from '../../discovery/discovery-types.ts'
import { replaceFile } from '../../../core/contracts/replace-file.ts'

type Known = Readonly<Record<string, readonly ServiceInstance[]>>
type Parts = Pick<World, 'disk' | 'logger'>

const fileName = 'instances.json'

/**
 * Wraps service discovery for a gateway. It caches the instances in a file, and serves them until the store answers.
 */
export class RememberedDirectory implements Pick<ServiceDirectory, 'watch'> {
  readonly #directory: Pick<ServiceDirectory, 'watch'>
  readonly #world: Parts
  #known: Known
  #isWriting = false
  /** True while the file is behind `#known`. */
  #isDirty = false

  static async open(directory: Pick<ServiceDirectory, 'watch'>, world: Parts): Promise<RememberedDirectory> {
    return new RememberedDirectory(directory, world, await read(world))
  }

  private constructor(directory: Pick<ServiceDirectory, 'watch'>, world: Parts, known: Known) {
    this.#directory = directory
    this.#world = world
    this.#known = known
  }

  watch(service: string): LiveSet {
    const live = this.#directory.watch(service)
    const last = Object.hasOwn(this.#known, service) ? this.#known[service] : undefined
    let hasStoreAnswered = false
    return {
      service,
      ready: last === undefined ? live.ready : Promise.resolve(),
      current: live.current,
      changes: live.changes,
      subscribe: (listener) =>
        live.subscribe((state) => {
          // A replica without a quorum may be older than the file.
          hasStoreAnswered ||= state.revision > 0 && !state.stale
          if (hasStoreAnswered) this.#remember(service, state.instances)
          listener(hasStoreAnswered || last === undefined ? state : { ...state, instances: last })
        }),
      close: () => live.close(),
    }
  }

  #remember(service: string, instances: readonly ServiceInstance[]): void {
    this.#known = { ...this.#known, [service]: instances }
    this.#isDirty = true
    if (!this.#isWriting) void this.#write()
  }

  async #write(): Promise<void> {
    this.#isWriting = true
    while (this.#isDirty) {
      this.#isDirty = false
      try {
        await replaceFile(this.#world.disk, fileName, jsonBytes(this.#known))
      } catch (error) {
        this.#world.logger.log(
          'warn',
          'could not cache the instance list on disk; the gateway needs it to start while the store is down',
          { error: errorText(error) },
        )
      }
    }
    this.#isWriting = false
  }
}

async function read({ disk, logger }: Parts): Promise<Known> {
  try {
    await disk.makeDirectory('.')
    return JSON.parse(textFromBytes(await disk.read(fileName))) as Known
  } catch (error) {
    if (!isAlthingError(error, 'not-found'))
      logger.log('warn', 'could not read the cached instance list from disk', { error: errorText(error) })
    return {}
  }
}
