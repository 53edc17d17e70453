// Files are written to four nodes on small disks, which fill up: first one to the last byte, then all to their reserve.
import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { open, openBlobs } from 'althing'
import type { BlockAdmin } from '../../../src/core/contracts/block-admin.ts'
import { asAlthingError } from '../../../src/core/contracts/errors.ts'
import type { FileService } from '../../../src/blocks/files/file-service.ts'
import { eventually } from '../../processes/support/eventually.ts'
import { NodeCluster, world } from '../../processes/support/node-cluster.ts'
import { scratchFolder } from '../../processes/support/scratch-folder.ts'
import { wholeAgain } from '../../processes/support/whole-again.ts'
import { SmallDisk } from '../small-disk.ts'

const mebibyte = 2 ** 20
const nodes = 4

export interface FullDisksReport {
  /** By phase: how many writes ended in which way. */
  readonly writes: Readonly<Record<string, Readonly<Record<string, number>>>>
  readonly problems: readonly string[]
}

export async function fullDisks(): Promise<FullDisksReport> {
  const folder = scratchFolder('disks')
  const disks: SmallDisk[] = []
  try {
    while (disks.length < nodes) {
      const disk = await SmallDisk.mount(join(folder, String(disks.length)))
      if (disk === undefined) throw new Error('this needs the right to mount a tmpfs')
      disks.push(disk)
    }
    const dataFolders = Object.fromEntries(disks.map((disk, i) => [i + 1, join(disk.folder, 'data')]))
    const cluster = await NodeCluster.create(nodes, { dataFolders })
    for (const member of cluster.members) member.start()
    await cluster.ready()
    const blobs = await openBlobs(cluster.url, { world })
    try {
      return await drill(cluster, blobs.admin as BlockAdmin, disks)
    } finally {
      await blobs.close()
      await cluster.stop()
    }
  } finally {
    for (const disk of disks) await disk.unmount()
  }
}

async function drill(
  cluster: NodeCluster,
  admin: BlockAdmin,
  disks: readonly SmallDisk[],
): Promise<FullDisksReport> {
  await using althing = await open(cluster.url, { world, timeout: '60s' })
  const ledger = new WrittenFiles(althing.files)
  const problems: string[] = []
  const expect = (phase: string, ending: string): void => {
    const endings = Object.keys(ledger.writes[phase] ?? {}).join()
    if (endings !== ending) problems.push(`${phase}: writes ended as ${endings}, not as ${ending}`)
  }
  const freeAll = async (): Promise<void> => {
    for (const disk of disks) disk.free()
    for (const member of cluster.members) if (!member.isUp) member.start()
    await cluster.ready()
    await eventually('writes go on', () => althing.files.write('/probe', 'x'))
    await wholeAgain(admin)
  }

  const full = disks[(await cluster.leader()).id - 1] as SmallDisk
  await ledger.writeSome("the leader's disk fills up", () => full.fill(0))
  expect("the leader's disk fills up", 'written')
  await freeAll()

  for (const disk of disks) disk.fill(256 * mebibyte)
  await ledger.writeSome('all disks are at their reserve')
  expect('all disks are at their reserve', 'no-space')
  problems.push(...(await ledger.problems()))
  await freeAll()

  await ledger.writeSome('there is room again')
  expect('there is room again', 'written')
  problems.push(...(await ledger.problems()))
  const damaged = (await admin.scrub()).filter(({ checked }) => checked?.damaged !== 0)
  problems.push(...damaged.map(({ node }) => `node ${node} has damaged blocks`))
  return { writes: ledger.writes, problems }
}

class WrittenFiles {
  readonly writes: Record<string, Record<string, number>> = {}
  readonly #files: FileService
  /** `undefined`: the write was refused, so there must be no file. */
  readonly #digests = new Map<string, string | undefined>()

  constructor(files: FileService) {
    this.#files = files
  }

  /** Large and small files at once. `meanwhile` is called while the first is half sent. */
  async writeSome(phase: string, meanwhile = (): void => {}): Promise<void> {
    const endings = (this.writes[phase] ??= {})
    const write = async (i: number): Promise<void> => {
      const path = `/${Object.keys(this.writes).length}-${i}`
      const data = randomBytes(i % 5 === 0 ? 16 * mebibyte : 1_000 * i)
      const body = async function* (): AsyncGenerator<Uint8Array> {
        yield data.subarray(0, data.length / 2)
        if (i === 0) meanwhile()
        yield data.subarray(data.length / 2)
      }
      const error = await this.#files.write(path, body()).then(() => undefined, asAlthingError)
      if (error?.outcome !== 'unknown')
        this.#digests.set(path, error === undefined ? digestOf(data) : undefined)
      const ending = error?.code ?? 'written'
      endings[ending] = (endings[ending] ?? 0) + 1
    }
    for (const from of [0, 25]) await Promise.all(Array.from({ length: 25 }, (_, i) => write(from + i)))
  }

  async problems(): Promise<string[]> {
    const problems: string[] = []
    for (const [path, digest] of this.#digests) {
      const found = (await this.#files.stat(path)) && digestOf(await this.#files.read(path))
      if (found !== digest) problems.push(`${path} is ${found ?? 'absent'}, not ${digest ?? 'absent'}`)
    }
    return problems
  }
}

function digestOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
