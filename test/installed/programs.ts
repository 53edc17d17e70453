// Small programs of a user, written into the project that has installed the package.
import { cpSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inject } from 'vitest'
import { packageFolder } from '../processes/support/package-folder.ts'

export const manifest = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')) as {
  readonly exports: Readonly<Record<string, unknown>>
  readonly peerDependencies: Readonly<Record<string, string>>
}

/** By the names that programs import. `althing/ai` needs an ES module and its types, so the agents template tests it. The other bindings have `bindings.test.ts`. */
export const entryPoints = Object.keys(manifest.exports)
  .filter((each) => !['./package.json', './ai', './langgraph', './openai-agents'].includes(each))
  .map((each) => `althing${each.slice(1)}`)

/** The path of a tool of this repository. */
export const tool = (...parts: readonly string[]): string => join(packageFolder, 'node_modules', ...parts)

/** A new folder in the shared project, with these files. */
export function folderWith(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(inject('project'), 'program-'))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return folder
}

/** Lets what lies in `folder` find packages of this repository, as if they were installed there. Althing looks from its own place, so it is copied beside them. */
export function addPackages(folder: string, names: readonly string[]): void {
  const own = 'node_modules/althing'
  cpSync(join(inject('project'), own), join(folder, own), {
    recursive: true,
    filter: (path) => !/\.d\.ts$|althing\/docs$/.test(path),
  })
  for (const name of names) {
    const link = join(folder, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(tool(name), link)
  }
}

/** Takes a lock on the store of its argument. With a second argument, it holds the lock for three lifetimes of the lease: `waiting`, or `busy` in a loop. */
export const lockProgram = `import { open } from 'althing'
async function main([url, how]) {
  const althing = await open(url)
  const name = 'report-' + process.pid
  const lock = await althing.locks.acquire(name, { ttl: '4s' })
  if (how === 'busy') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 8_000)
  if (how === 'waiting') await new Promise((resolve) => setTimeout(resolve, 8_000))
  const other = await althing.locks.tryAcquire(name)
  console.log(lock.lost.aborted || other !== null ? 'lost' : 'held')
  await althing.close()
}
main(process.argv.slice(2))
`

/** Classes by which the parts of the package are known in its files. */
export const parts = {
  node: 'ClusterNode',
  paxos: 'MultiPaxos',
  pbft: 'Pbft',
  simulator: 'Simulation',
  raft: 'Raft',
  writeAheadLog: 'WriteAheadLog',
  clusterClient: 'ClusterStore',
  queues: 'QueueService',
  gateway: 'GatewayExchange',
} as const

export function partsIn(code: string): string[] {
  return Object.entries(parts)
    .filter(([, name]) => new RegExp(`\\b${name}(\\$\\d+|\\d+)? = class\\b`).test(code))
    .map(([part]) => part)
}

/** For each optional client, a program's first use of it. `address` is that of a server of the test. */
export const firstUses: Readonly<Record<string, string>> = {
  '@aws-sdk/client-s3': 'openBlobs(`s3://bucket?endpoint=http://${address}`)',
  '@grpc/grpc-js': 'open(`etcd://${address}`)',
  '@nats-io/jetstream': 'open(`nats://${address}`)',
  '@nats-io/transport-node': 'open(`nats://${address}`)',
  amqplib: `open('memory:', { accept: ['durable'] }).then(({ queues }) =>
    queues.bridge({ from: rabbit(\`amqp://\${address}\`, { queue: 'mails' }), to: queues.open('mails') }))`,
  ioredis: 'open(`redis://${address}`)',
  pg: 'open(`postgres://user@${address}/database`)',
}

/** Uses the client of its first argument, and prints how that fails. */
export const clientProgram = `import { open, openBlobs } from 'althing'
import { rabbit } from 'althing/messaging'
const [name, address] = process.argv.slice(2)
Object.assign(process.env, { AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test', AWS_EC2_METADATA_DISABLED: 'true' })
const uses = {
${Object.entries(firstUses)
  .map(([name, use]) => `  '${name}': () => ${use},`)
  .join('\n')}
  kafka: () => open('memory:', { log: 'kafka://' + address }),
}
uses[name]().catch((error) => {
  console.log(\`\${error.code}: \${error.message}\`)
  process.exit()
})
`
