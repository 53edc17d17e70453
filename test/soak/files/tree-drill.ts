// A real tree goes in with `althing fs cp`. Every node that held it is then lost and replaced, and the tree comes out again.
import { createHash } from 'node:crypto'
import { createReadStream, rmSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { openBlobs } from 'althing'
import type { BlockAdmin } from '../../../src/core/contracts/block-admin.ts'
import { eventually } from '../../processes/support/eventually.ts'
import { type ClusterMember, NodeCluster, world } from '../../processes/support/node-cluster.ts'
import { operator } from '../../processes/support/operator.ts'
import { scratchFolder } from '../../processes/support/scratch-folder.ts'
import { wholeAgain } from '../../processes/support/whole-again.ts'
import { Child } from '../../processes/support/child.ts'

export interface TreeReport {
  readonly files: number
  readonly bytes: number
  /** Of each step. */
  readonly seconds: Readonly<Record<string, number>>
  readonly problems: readonly string[]
}

export async function treeDrill(tree: string, report: (text: string) => void): Promise<TreeReport> {
  const seconds: Record<string, number> = {}
  const step = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
    const startMs = performance.now()
    const result = await work()
    seconds[name] = Math.round((performance.now() - startMs) / 100) / 10
    report(`${name}: ${seconds[name]} s`)
    return result
  }
  const expected = await digestsBelow(tree)
  const cluster = await NodeCluster.startInsecure(3)
  const copied = await step('copy in', () => copy(cluster, `${tree}/.`, 'fs:/tree/'))
  for (const member of cluster.members)
    await step(`replace node ${member.id}`, () => replace(cluster, member))
  const out = scratchFolder('tree')
  await step('copy out', () => copy(cluster, 'fs:/tree/.', out))
  await step('fsck', () => operator(cluster, 'fs', 'fsck'))
  await cluster.stop()
  const found = await digestsBelow(out)
  const problems = [...new Set([...expected.keys(), ...found.keys()])]
    .filter((path) => found.get(path) !== expected.get(path))
    .map((path) => `${path} was ${expected.get(path) ?? 'absent'}, and is ${found.get(path) ?? 'absent'}`)
  return { files: copied.files, bytes: copied.bytes, seconds, problems: problems.slice(0, 20) }
}

/** It takes as long as the tree needs. */
async function copy(
  cluster: NodeCluster,
  from: string,
  to: string,
): Promise<Pick<TreeReport, 'files' | 'bytes'>> {
  const child = Child.command(['fs', 'cp', '-r', from, to, '--url', cluster.url, '--json'])
  if ((await child.ended).code !== 0)
    throw new Error(`the copy failed: ${child.errors}${child.lines.join('\n')}`)
  return JSON.parse(child.lines.join('\n')) as TreeReport
}

/** The node and its disk are gone without notice. */
async function replace(cluster: NodeCluster, member: ClusterMember): Promise<void> {
  await member.kill()
  rmSync(member.dataFolder, { recursive: true })
  cluster.takeOut(member)
  await eventually('the node is removed', () => operator(cluster, 'member', 'remove', String(member.id)))
  const { id, token } = await operator(cluster, 'member', 'add')
  await (await cluster.join(Number(id), String(token))).ready()
  const blobs = await openBlobs(cluster.url, { world })
  try {
    await wholeAgain(blobs.admin as BlockAdmin)
  } finally {
    await blobs.close()
  }
}

/** Directories and plain files, as `cp` copies them. */
async function digestsBelow(root: string): Promise<Map<string, string>> {
  const digests = new Map<string, string>()
  const visit = async (folder: string): Promise<void> => {
    for (const entry of await readdir(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) {
        digests.set(relative(root, path), 'a directory')
        await visit(path)
      } else if (entry.isFile()) {
        const hash = createHash('sha256')
        await pipeline(createReadStream(path), hash)
        digests.set(relative(root, path), hash.digest('hex'))
      }
    }
  }
  await visit(root)
  return digests
}
