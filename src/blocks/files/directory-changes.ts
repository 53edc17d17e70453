import { jsonBytes } from '../../core/base/json-bytes.ts'
import { ifError, unchanged } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { type Committer, contended } from './committer.ts'
import { type Draft, Unprepared } from './draft.ts'
import { fileKeys } from './file-keys.ts'
import type { Path } from './file-path.ts'
import { directoryAt, type Inspection, type Stamps } from './namespace.ts'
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

  // Commits `change`. If it throws `Unprepared`, this first counts the directory at `path` for a quota, or inspects
  // whether it is empty, and then tries again.
  async run<T>(
    path: Path,
    change: (draft: Draft, inspection: Inspection | undefined) => T,
    signal: AbortSignal,
  ): Promise<T> {
    let inspection: Inspection | undefined
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      try {
        return await this.#committer.submit({ change: (draft) => change(draft, inspection) }, signal)
      } catch (error) {
        if (!(error instanceof Unprepared)) throw error
        if (error.needs === 'count') await this.#count(path, signal).catch(unchanged)
        else inspection = await this.#inspect(error.directory, signal).catch(unchanged)
      }
    }
    throw contended()
  }

  async #inspect(directory: string, signal: AbortSignal): Promise<Inspection> {
    const then = [
      { op: 'range', key: fileKeys.touched(directory) },
      { op: 'range', ...fileKeys.entries(directory), limit: 1, skipCount: true, keysOnly: true },
    ] as const
    const [touched, first] = (await this.#store.txn({ then }, { signal })).replies.map(
      (each) => pageOf(each).kvs[0],
    )
    return { directory, touchedRevision: touched?.modRevision ?? 0, isEmpty: first === undefined }
  }

  // Initialises a directory's quota counter while writers continue. The counter starts at zero and collects changes.
  // Then the tree is counted as of that revision, and added. Any process can finish another's count.
  async #count(path: Path, signal: AbortSignal): Promise<void> {
    const begin = (draft: Draft): string => {
      const step = directoryAt(draft, path)
      beginCount(draft, step, this.#stamps.newId())
      return step.entry.id
    }
    const directory = await this.#committer.submit({ change: begin }, signal)
    const key = fileKeys.counter(directory)
    const [counter] = (await this.#store.range({ key }, { signal })).kvs
    const pending = counter && decodeCounter(counter.value).pending
    if (counter === undefined || pending === undefined) return
    const revision = counter.createRevision
    const base = await countBelow(this.#store, directory, { signal, revision }).catch(ifError('compacted'))
    const finish = (draft: Draft): void => {
      const seen = draft.get(key)
      const changes = seen && decodeCounter(seen.value)
      if (changes?.pending !== pending) return
      if (base === undefined) draft.delete(key)
      else draft.put(key, jsonBytes({ bytes: changes.bytes + base.bytes, names: changes.names + base.names }))
    }
    await this.#committer.submit({ change: finish }, signal)
  }
}
