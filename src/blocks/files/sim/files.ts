import { isAlthingError, ifError } from '../../../core/contracts/errors.ts'
import { FileService } from '../file-service.ts'
import type { FileData } from '../file-types.ts'
import { contentOf, FileHistory } from './file-rules.ts'
import { lossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const blockSize = 512
const quota = { bytes: 1_500, names: 4 }
const wholeFiles = ['/top/one', '/top/二', '/top/quota/three', '/top/quota/four']
const journal = '/top/journal'
const sharedLog = '/top/log'
/** Directories that users move into each other, and in and out of the quota. */
const movers = ['a', 'b', 'c']
const homes = ['/top/free', '/top/quota']
/** The errors that this workload expects, beyond those common to all workloads. */
const mayFail = ['conflict', 'not-found', 'disk-failed', ...lossCodes]

function serviceOf(user: User): FileService {
  // Deleted contents are collected at once, so that readers race with the collector.
  return new FileService({ ...user.parts, blockSize, ttl: user.ttlMs, keepDeletedFor: 0, collectEvery: '3s' })
}

// A simulation workload. Users replace files, append with and without a lock, move directories into each other, and
// remove many small files, while collectors run. At the end all is read and removed: no key or blob may remain.
export class FileWorkload extends Workload {
  readonly leavesNothingUnder = ['n', 'b', 'g', 'q', 't'].map((kind) => `/althing/files/${kind}/`)
  override readonly takeOverMs = 60_000
  readonly counts = {
    writes: 0,
    unknownWrites: 0,
    fencedWrites: 0,
    overQuota: 0,
    reads: 0,
    moves: 0,
    kept: 0,
  }
  readonly #history = new FileHistory()
  /** Small files that were moved out of a directory before its removal: the original path, by the new path. */
  readonly #kept = new Map<string, string>()
  #isSetUp = false
  #bursts = 0

  async use(user: User): Promise<void> {
    const actions = [this.#replace, this.#read, this.#append, this.#writeAlone, this.#move, this.#burst]
    await user.repeatWith(serviceOf(user), async (files) => {
      if (!this.#isSetUp) return await user.tried(() => this.#setUp(files), mayFail)
      const action = user.random.pick(actions)
      if (await user.succeeded(() => action.call(this, user, files), mayFail)) this.rounds++
      if (user.random.chance(0.1)) await user.tried(() => files.collect(), mayFail)
      return await user.pause(300)
    })
  }

  /** The first process opens the journal's writer, and is then killed. */
  async take(user: User): Promise<void> {
    const files = serviceOf(user)
    await user.insisted(() => files.openWriter(journal))
    // Start an upload that this process's death will interrupt.
    async function* endless(): AsyncGenerator<Uint8Array> {
      yield new Uint8Array(2 * blockSize)
      await new Promise(() => {})
    }
    files.write('/top/cut', endless()).catch(() => {})
  }

  /** The second process waits for that writer, checks all files, removes them, and checks that nothing is left. */
  override async takeOver(user: User): Promise<void> {
    const files = serviceOf(user)
    // The first process holds the file by now, so this waits for its death.
    const writer = await user.insisted(() => files.openWriter(journal))
    await user.insisted(() => writer.close())
    await user.insisted(() => files.collect())
    await user.insisted(() => this.#readAll(user, files))
    await user.insisted(() => files.remove('/top', { recursive: true }))
    const blobs = await user.insisted(async () => await user.store.openBlobs?.())
    for (let tries = 0; ; tries++) {
      await user.insisted(() => files.collect())
      const [left] = (await user.insisted(async () => await blobs?.list()))?.blobs ?? []
      const isEmpty = this.leavesNothingUnder.every(
        (key) => this.stage.log.model.range({ key, end: `${key}\u00ff` }).count === 0,
      )
      if (left === undefined && isEmpty) break
      if (tries === 20) return user.violated('nothing-left-behind', `${left?.key ?? 'a key'} is left`)
      await user.pause(1_000)
    }
    await blobs?.close()
    await files.close()
  }

  /** Creates the tree with one rename, so that a slow user cannot recreate a directory that was moved. */
  async #setUp(files: FileService): Promise<void> {
    const own = `/new-${this.#bursts++}`
    if ((await files.stat('/top')) === undefined) {
      const inside = [...movers.map((name) => `free/${name}`), 'quota', 'bursts', 'kept']
      await Promise.all(inside.map((path) => files.mkdir(`${own}/${path}`, { parents: true })))
      await files.setQuota(`${own}/quota`, quota)
      await files.rename(own, '/top')
    }
    this.#isSetUp = true
  }

  async #replace(user: User, files: FileService): Promise<void> {
    const path = user.random.pick(wholeFiles)
    await this.#written(user, files, path, (data) => files.write(path, data))
  }

  async #append(user: User, files: FileService): Promise<void> {
    const append = () =>
      this.#written(user, files, sharedLog, (data) => files.append(sharedLog, data), [9, 20, 40])
    await allOf([append(), append(), append()])
  }

  /** Appends as the exclusive writer. It ignores `lost` on purpose, to test the fencing. */
  async #writeAlone(user: User, files: FileService): Promise<void> {
    const writer = await files.openWriter(journal, { waitTimeout: 2 * user.ttlMs })
    try {
      for (let left = user.random.integer(1, 3); left > 0; left--) {
        const append = (data: FileData) => writer.append(data)
        const appending = this.#written(user, files, journal, append, [9, 40, 600], writer.token)
        if (user.random.chance(0.05)) this.stage.strike(user, 2 * user.ttlMs)
        await appending
      }
    } finally {
      await writer.close()
    }
  }

  async #read(
    user: User,
    files: FileService,
    path = user.random.pick([...wholeFiles, journal, sharedLog]),
  ): Promise<void> {
    const startMs = user.nowMs()
    const bytes = await bytesOf(files, path)
    this.counts.reads++
    user.observations.report(
      wholeFiles.includes(path)
        ? this.#history.checkWhole(path, bytes, startMs)
        : this.#history.checkAppended(path, bytes ?? new Uint8Array(), startMs),
    )
  }

  async #move(user: User, files: FileService): Promise<void> {
    const paths = await moverPaths(files)
    const move = async (from: string): Promise<void> => {
      const into = user.random.pick([...homes, ...paths.filter((path) => !`${path}/`.startsWith(`${from}/`))])
      await files.rename(from, into + from.slice(from.lastIndexOf('/')))
      this.counts.moves++
    }
    await allOf(paths.map(move))
  }

  /** Writes six small files, which share a blob. Then keeps one, and removes the directory with the others. */
  async #burst(user: User, files: FileService): Promise<void> {
    const number = this.#bursts++
    const directory = `/top/bursts/${number}`
    const paths = Array.from({ length: 6 }, (_, i) => `${directory}/${i}`)
    const write = (path: string) =>
      this.#written(user, files, path, (data) => files.write(path, data, { parents: true }), [9, 60])
    await allOf(paths.map(write))
    const kept = user.random.pick(paths)
    await files.rename(kept, `/top/kept/${number}`)
    this.#kept.set(`/top/kept/${number}`, kept)
    this.counts.kept++
    await files.remove(directory, { recursive: true })
  }

  /**
   * Makes one write, at once or as a slow stream, and records its outcome. `stage.strike` pauses or kills a process.
   */
  async #written(
    user: User,
    files: FileService,
    path: string,
    write: (data: FileData) => Promise<unknown>,
    lengths: readonly number[] = [9, 100, blockSize, 1_400],
    token?: number,
  ): Promise<void> {
    const record = this.#history.begin({
      path,
      length: user.random.pick(lengths),
      startMs: user.nowMs(),
      token,
    })
    const bytes = contentOf(record)
    const { stage } = this
    async function* slowly(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < bytes.length; at += 300) {
        yield bytes.subarray(at, at + 300)
        await user.pause(user.random.exponential(30))
      }
      // By now a large file's first blocks are stored, and no file refers to them. Try to have them collected.
      if (bytes.length <= blockSize) return
      if (user.random.chance(0.5)) await user.tried(() => files.collect(), mayFail)
      if (user.random.chance(0.15)) stage.strike(user, user.random.pick([undefined, 2 * user.ttlMs]))
    }
    try {
      await write(user.random.chance(0.5) ? bytes : slowly())
      record.acknowledgedMs = user.nowMs()
      this.counts.writes++
    } catch (error) {
      if (!isAlthingError(error)) throw error
      record.isRefused = error.outcome === 'none'
      if (!record.isRefused) this.counts.unknownWrites++
      if (token !== undefined && (error.code === 'lost' || error.code === 'stale-token'))
        this.counts.fencedWrites++
      if (error.details?.['reason'] === 'quota') this.counts.overQuota++
      throw error
    }
  }

  async #readAll(user: User, files: FileService): Promise<void> {
    const [problem] = (await files.check('/', { deep: true })).problems
    if (problem !== undefined)
      return user.violated('files-keep-writes', `${problem.path}: ${problem.problem}`)
    for (const path of [...wholeFiles, journal, sharedLog]) await this.#read(user, files, path)
    for (const [path, written] of this.#kept)
      user.observations.report(this.#history.checkWhole(written, await bytesOf(files, path), user.nowMs()))
    const paths = await moverPaths(files)
    const found = paths.map((path) => path.slice(-1)).sort()
    if (found.join() !== movers.join())
      user.violated(
        'files-rename-atomic',
        `of the directories ${movers.join(', ')} there are: ${paths.join(', ')}`,
      )
    const { bytes, names } = await files.usage('/top/quota')
    if (bytes > quota.bytes || names > quota.names)
      user.violated('files-within-quota', `the directory holds ${bytes} bytes and ${names} names`)
    for (const { path } of (await files.list('/')).entries)
      if (path !== '/top') await files.remove(path, { recursive: true })
  }
}

/** Like `Promise.all`, but waits for every call, and prefers an unexpected failure to an expected one. */
async function allOf(calls: readonly Promise<unknown>[]): Promise<void> {
  const failures = (await Promise.allSettled(calls)).flatMap((each): unknown[] =>
    each.status === 'rejected' ? [each.reason] : [],
  )
  if (failures.length > 0)
    throw failures.find((each) => !isAlthingError(each) || each.code === 'internal') ?? failures[0]
}

async function bytesOf(files: FileService, path: string): Promise<Uint8Array | undefined> {
  return await files.read(path).catch(ifError('not-found'))
}

async function moverPaths(files: FileService, above: readonly string[] = homes): Promise<string[]> {
  const paths: string[] = []
  for (const directory of above) {
    const inside = (await files.list(directory)).entries.flatMap(({ kind, path }) =>
      kind === 'directory' ? [path] : [],
    )
    paths.push(...inside, ...(await moverPaths(files, inside)))
  }
  return paths
}
