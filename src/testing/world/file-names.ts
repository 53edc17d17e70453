import type { CrashRule, FileContent } from './file-content.ts'
import type { SeededRandom } from './seeded-random.ts'

/** A directory entry: a file or a folder. */
export type Entry = FileContent | 'folder'

type NameChange =
  | { readonly kind: 'create'; readonly path: string; readonly entry: Entry }
  | { readonly kind: 'remove'; readonly path: string }
  | { readonly kind: 'rename'; readonly path: string; readonly to: string; readonly entry: Entry }

/**
 * A simulated disk's directory entries, both current and durable. Syncing a folder makes its changes durable.
 * A crash preserves their order, as a journaling file system does.
 */
export class FileNames {
  #current = new Map<string, Entry>()
  readonly #durable = new Map<string, Entry>()
  #pending: NameChange[] = []

  /** Whether any changes are not yet synced. */
  get hasUnsynced(): boolean {
    return this.#pending.length > 0
  }

  get(path: string): Entry | undefined {
    return path === '' ? 'folder' : this.#current.get(path)
  }

  /** All files, with their paths, in order of path. */
  files(): [string, FileContent][] {
    const found: [string, FileContent][] = []
    for (const [path, entry] of this.#current) if (entry !== 'folder') found.push([path, entry])
    return found.sort((a, b) => (a[0] < b[0] ? -1 : 1))
  }

  list(folder: string): string[] {
    const names: string[] = []
    for (const path of this.#current.keys()) if (folderOf(path) === folder) names.push(nameOf(path))
    return names.sort()
  }

  create(path: string, entry: Entry): void {
    this.#change({ kind: 'create', path, entry })
  }

  remove(path: string): void {
    if (this.#current.has(path)) this.#change({ kind: 'remove', path })
  }

  rename(path: string, to: string, entry: Entry): void {
    this.#change({ kind: 'rename', path, to, entry })
  }

  /** Makes the changes in `folder` durable, along with earlier changes that they depend on. */
  syncFolder(folder: string): void {
    const kept: NameChange[] = []
    const synced: NameChange[] = []
    const needed = new Set<string>()
    for (const change of this.#pending.toReversed()) {
      const paths = pathsOf(change)
      const isNeeded = paths.some((path) => folderOf(path) === folder || needed.has(path))
      if (isNeeded) {
        for (const path of paths) needed.add(path)
        synced.push(change)
      } else kept.push(change)
    }
    for (const change of synced.reverse()) apply(change, this.#durable)
    this.#pending = kept.reverse()
  }

  /** Simulates a power loss, and returns how many unsynced directory changes were lost. */
  losePower(rule: CrashRule, random: SeededRandom): number {
    const pendingCount = this.#pending.length
    const keptCount =
      rule === 'torn' ? random.integer(0, pendingCount) : { kept: pendingCount, lost: 0 }[rule]
    for (const change of this.#pending.slice(0, keptCount)) apply(change, this.#durable)
    this.#pending = []
    this.#dropOrphans()
    this.#current = new Map(this.#durable)
    return pendingCount - keptCount
  }

  /** Permanently removes all entries, as if the disk were replaced. */
  clear(): void {
    this.#current.clear()
    this.#durable.clear()
    this.#pending = []
  }

  #change(change: NameChange): void {
    apply(change, this.#current)
    this.#pending.push(change)
  }

  /** Removes the entries of folders that were lost. */
  #dropOrphans(): void {
    const paths = [...this.#durable.keys()].sort((a, b) => a.length - b.length)
    for (const path of paths) {
      const folder = folderOf(path)
      if (folder !== '' && this.#durable.get(folder) !== 'folder') this.#durable.delete(path)
    }
  }
}

/**
 * Removes `.` and extra slashes. `''` is the data folder. Returns `undefined` for an absolute path or one with `..`.
 */
export function normalizePath(path: string): string | undefined {
  const parts = path.split('/').filter((part) => part !== '' && part !== '.')
  return path.startsWith('/') || parts.includes('..') ? undefined : parts.join('/')
}

export function folderOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

function pathsOf(change: NameChange): string[] {
  return change.kind === 'rename' ? [change.path, change.to] : [change.path]
}

function apply(change: NameChange, names: Map<string, Entry>): void {
  if (change.kind === 'create') {
    names.set(change.path, change.entry)
    return
  }
  names.delete(change.path)
  if (change.kind === 'rename') {
    names.set(change.to, change.entry)
    if (change.entry === 'folder') moveChildren(change.path, change.to, names)
  }
}

function moveChildren(from: string, to: string, names: Map<string, Entry>): void {
  for (const [path, entry] of [...names]) {
    if (!path.startsWith(`${from}/`)) continue
    names.delete(path)
    names.set(to + path.slice(from.length), entry)
  }
}
