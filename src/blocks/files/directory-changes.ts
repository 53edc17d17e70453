import { jsonBytes } from '../../core/base/json-bytes.ts'
import { ifError, unchanged } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { type Committer, contended } from './committer.ts'
import { type Draft, Unprepared } from './draft.ts'
import { fileKeys } from './file-keys.ts'
import type { Path } from './file-path.ts'
import { directoryAt, type Look, type Stamps } from './namespace.ts'
import { beginCount, decodeCounter } from './quotas.ts'
import { pageOf } from './store-view.ts'
import { countBelow } from './tree-walk.ts'

const maxAttempts = 20

/** Runs changes that depend on a directory's contents, which a store transaction cannot check directly. */
export class DirectoryChanges {
  readonly #store: Store
  readonly #committer: Committer
  readonly #stamps: Stamps

  constructor(store: Store, committer: Committer, stamps: Stamps) {
    this.#stamps = stamps
    this.#store = store
    this.#committer = committer
  }

  /** Commits `change`, inspecting the directory at `path` first if the change needs that. */
  async run<T>(
    path: Path,
    change: (draft: Draft, look: Look | undefined) => T,
    signal: AbortSignal,
  ): Promise<T> {
    let look: Look | undefined
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      try {
        return await this.#committer.submit({ change: (draft) => change(draft, look) }, signal)
      } catch (error) {
        if (!(error instanceof Unprepared)) throw error
        if (error.needs === 'count') await this.#count(path, signal).catch(unchanged)
        else look = await this.#lookInside(error.directory, signal).catch(unchanged)
      }
    }
    throw contended()
  }

  async #lookInside(directory: string, signal: AbortSignal): Promise<Look> {
    const then = [
      { op: 'range', key: fileKeys.touched(directory) },
      { op: 'range', ...fileKeys.entries(directory), limit: 1, skipCount: true, keysOnly: true },
    ] as const
    const [touched, first] = (await this.#store.txn({ then }, { signal })).replies.map(
      (each) => pageOf(each).kvs[0],
    )
    return { directory, touchedRevision: touched?.modRevision ?? 0, isEmpty: first === undefined }
  }

  /** Initialises a directory's quota counter while writers continue. Any process can finish another's count. */
  async #count(path: Path, signal: AbortSignal): Promise<void> {
    const begin = (draft: Draft): string => {
      const step = directoryAt(draft, path)
      beginCount(draft, step, this.#stamps.newId())
      return step.entry.id
    }
    const directory = await this.#committer.submit({ change: begin }, signal)
    const key = fileKeys.counter(directory)
    const [begun] = (await this.#store.range({ key }, { signal })).kvs
    const pending = begun && decodeCounter(begun.value).pending
    if (begun === undefined || pending === undefined) return
    const revision = begun.createRevision
    const base = await countBelow(this.#store, directory, { signal, revision }).catch(ifError('compacted'))
    const finish = (draft: Draft): void => {
      const seen = draft.get(key)
      const since = seen && decodeCounter(seen.value)
      if (since?.pending !== pending) return
      if (base === undefined) draft.delete(key)
      else draft.put(key, jsonBytes({ bytes: since.bytes + base.bytes, names: since.names + base.names }))
    }
    await this.#committer.submit({ change: finish }, signal)
  }
}
