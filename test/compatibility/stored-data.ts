// Folders and answers of earlier releases, in `testdata`.
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, posix } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants, gunzipSync, gzipSync } from 'node:zlib'
import type { Disk, World } from 'althing/contracts'
import type { Simulation } from 'althing/testing/world'
import { packageFolder } from '../processes/support/package-folder.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import { newestRelease, releaseHistory } from './release-history.ts'

const testdata = join(packageFolder, 'test', 'compatibility', 'testdata')

/** The folder of each recorded release, such as `releases/d5745e6`. */
export const releases: readonly string[] = releaseHistory.map(({ commit }) => `releases/${commit}`)

/** Only the newest release's interfaces are kept: its types, commands, routes and metrics. */
export const newestRecording = `releases/${newestRelease.commit}`

/** Recordings from between two releases. They cover at most a folder and {@link unreleasedEngines}. */
export const unreleased = (): string[] =>
  readdirSync(join(testdata, 'unreleased')).map((commit) => `unreleased/${commit}`)
export const unreleasedEngines = ['postgres-alone', 'redis']

/** The values of `compatibility` under which release 0.7 was recorded. `'0.3'` and `'0.4'` store what `none` does. */
export const recordedSettings = ['0.1', '0.2', 'none', '0.5', '0.6', '0.7'] as const

/** Options for a slow test of a recording: CI runs it for the newest release, and the long tests for all. */
export const newestInCi = (recording: string): { tags: string[] } => ({
  tags: recording.endsWith(newestRelease.commit) ? [] : ['long'],
})

/** The first release had only coordination blocks, and was recorded on the built-in engines only. */
export const releasesWithWork = releases.filter((release) => release !== 'releases/d5745e6')

export const gzippedJson = (value: unknown): Buffer => gzipSync(JSON.stringify(value), { level: 9 })
export const fromGzippedJson = <T>(packed: Buffer): T => JSON.parse(gunzipSync(packed).toString()) as T

/** A log is made long in advance: the zeros at its end are only counted. */
interface PackedFile {
  readonly length: number
  readonly hex: string
}

/** All files below `folder`, without sockets. LevelDB compacts in its own thread, so this reads until two passes agree. */
export function packFolder(folder: string): Buffer {
  for (;;) {
    try {
      const packed = packOnce(folder)
      if (packed.equals(packOnce(folder))) return packed
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || !existsSync(folder)) throw error
    }
  }
}

function packOnce(folder: string): Buffer {
  const files: Record<string, PackedFile> = {}
  for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' }).toSorted()) {
    if (!statSync(join(folder, path)).isFile()) continue
    // Its deadlines would end a sample's leases by the calendar.
    if (path.includes('inherited-leases')) continue
    const bytes = readFileSync(join(folder, path))
    const used = bytes.findLastIndex((byte) => byte !== 0) + 1
    files[path.replaceAll('\\', '/')] = { length: bytes.length, hex: bytes.toString('hex', 0, used) }
  }
  return gzippedJson(files)
}

/** The `store` folder of a simulated machine, read by a new process named `reader`. */
export async function packDisk(
  simulation: Simulation,
  disk: ReturnType<Simulation['process']>['disk'],
  reader: string,
): Promise<Buffer> {
  const copy = scratchFolder('node')
  let isCopied = false
  const read = async (world: World): Promise<void> => {
    for (const [path] of disk.names.files()) {
      mkdirSync(dirname(join(copy, path)), { recursive: true })
      writeFileSync(join(copy, path), await world.disk.read(path.replace(/^\//, '')))
    }
    isCopied = true
  }
  simulation.process(reader, read, { disk })
  await simulation.runUntil(() => isCopied, { limitMs: 60_000 })
  return packFolder(join(copy, 'store'))
}

export function unpackFolder(packed: Buffer, folder: string): void {
  const files = fromGzippedJson<Record<string, PackedFile>>(packed)
  for (const [path, { length, hex }] of Object.entries(files)) {
    const file = join(folder, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, Buffer.from(hex, 'hex'))
    truncateSync(file, length)
  }
}

/** The same, onto the disk of a simulated machine. */
export async function unpackOnto(disk: Disk, packed: Buffer, folder: string): Promise<void> {
  const files = fromGzippedJson<Record<string, PackedFile>>(packed)
  for (const [path, { length, hex }] of Object.entries(files)) {
    await disk.makeDirectory(posix.dirname(`${folder}/${path}`))
    const file = await disk.open(`${folder}/${path}`, { create: true })
    await file.write(0, [Buffer.from(hex, 'hex')])
    await file.truncate(length)
    await file.close()
  }
}

export const storedFile = (name: string): string => join(testdata, name)

const maxBytes = 500 * 1024

/** A larger `NAME.gz` is stored as `NAME.br`. Brotli also finds the repeats between a folder's files. */
const maxGzipBytes = 100 * 1024

const brotliFile = (name: string): string => storedFile(name.replace(/(\.gz)?$/, '.br'))

export const isStored = (name: string): boolean =>
  existsSync(storedFile(name)) || existsSync(brotliFile(name))

/** Never changes a sample. To record one again, delete its files. */
export async function unlessStored(sample: string, record: () => Promise<void>): Promise<void> {
  if (isStored(sample)) console.log(`keeping testdata/${sample}`)
  else await record()
}

export function readStored(name: string): Buffer {
  if (!existsSync(brotliFile(name))) return readFileSync(storedFile(name))
  return gzipSync(brotliDecompressSync(readFileSync(brotliFile(name))), { level: 1 })
}

/** A large text is stored as `NAME.gz`. */
export function readText(name: string): string {
  return (existsSync(storedFile(name)) ? readStored(name) : gunzipSync(readStored(`${name}.gz`))).toString()
}

/** The path of a backup, which is unpacked first if it is stored as `NAME.gz`. */
export function storedBackup(name: string): string {
  if (existsSync(storedFile(name))) return storedFile(name)
  const file = join(scratchFolder('backup'), 'stored.bak')
  writeFileSync(file, gunzipSync(readStored(`${name}.gz`)))
  return file
}

export function readJson<T>(name: string): T {
  return JSON.parse(readStored(name).toString()) as T
}

/** Recordings are committed, so they must be small and hold no path of this machine. */
export function store(name: string, content: string | Buffer): void {
  const given = Buffer.from(content)
  const unpacked = name.endsWith('.gz') ? gunzipSync(given) : given
  for (const path of [packageFolder, `${tmpdir()}/`, '/dist/chunks/'])
    if (unpacked.includes(path) || unpacked.includes(Buffer.from(path).toString('hex')))
      throw new Error(`${name} holds the path ${path}`)
  const params = { [constants.BROTLI_PARAM_QUALITY]: 11, [constants.BROTLI_PARAM_LGWIN]: 24 }
  const [file, bytes] =
    unpacked !== given && given.length > maxGzipBytes
      ? [brotliFile(name), brotliCompressSync(unpacked, { params })]
      : [storedFile(name), given]
  if (bytes.length > maxBytes) throw new Error(`${name} has ${bytes.length} bytes, over 500 KiB`)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, bytes)
}

/** One line for each member, so that a diff shows what changed. */
export function storeJson(name: string, members: Readonly<Record<string, unknown>>): void {
  const lines = Object.entries(members).map(
    ([key, value]) => `${JSON.stringify(key)}: ${JSON.stringify(value)}`,
  )
  store(name, `{\n${lines.join(',\n')}\n}\n`)
}
