// `npm run soak`: a cluster of real processes under every fault there is, for as long as is asked for, judged all the while.
import { inspect, parseArgs } from 'node:util'
import { formatReport, isPassed } from './report.ts'
import { formatJobStorm, isSound, jobStorm } from '../processes/fire/job-storm.ts'
import { wholeNumber } from '../../src/cli/arguments.ts'
import { topicStorm } from '../processes/fire/topic-storm.ts'
import { transactionStorm } from '../processes/fire/transaction-storm.ts'
import { killAllChildren } from '../processes/support/child.ts'
import { NodeCluster } from '../processes/support/node-cluster.ts'
import { fullDisks } from './files/full-disks.ts'
import { treeDrill } from './files/tree-drill.ts'
import { hostsSoak } from './hosts/hosts-soak.ts'
import { growth } from './places/growth.ts'
import { regionDrill } from './places/region-drill.ts'
import { inDelayedProcesses, inSimulatedRegions, type Regions } from './places/regions.ts'
import { shopSoak } from './shop/shop-soak.ts'
import { Soak } from './soak.ts'

const usage = `npm run soak [-- OPTIONS]

  --minutes M      for so long (default 10)
  --seed S         which faults in which order (default: drawn); when each one comes depends on the machine
  --all-blocks     instead: a shop that uses every block, with nodes and instances killed; judges memory from 45 minutes on
  --hosts          instead: network faults between five secured nodes in namespaces, checked by Porcupine; needs root and Go
  --jobs N         instead: N jobs of a queue, through processes that are killed at each step of a job's life
  --transactions N instead: N transfers over a cluster, PostgreSQL and HTTP, with kills before and after each kind of call
  --topics         instead: a million messages consumed exactly once, with programs and nodes killed, cut off and out of disk
  --growth         instead: a sharded store under load, on a cluster that grows from 3 to 9 nodes and shrinks to 3
  --regions WHERE  instead: a sharded store in three regions 10 to 300 ms apart; simulated (takes --seed) or processes
  --tree FOLDER    instead: FOLDER is copied into files, all three nodes are lost and replaced in turn, and it is copied out
  --full-disks     instead: files on four nodes whose disks fill up; needs the right to mount
  --json           the summary as one JSON object on the last line

Exit code 1 when a promise was broken or the memory of a node grew.
`

const { values: options } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    seed: { type: 'string' },
    'all-blocks': { type: 'boolean', default: false },
    hosts: { type: 'boolean', default: false },
    jobs: { type: 'string' },
    transactions: { type: 'string' },
    topics: { type: 'boolean', default: false },
    growth: { type: 'boolean', default: false },
    regions: { type: 'string' },
    tree: { type: 'string' },
    'full-disks': { type: 'boolean', default: false },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

const seed = options.seed ?? String(Date.now() % 1_000_000)
const tell = (line: string): void => void process.stderr.write(`${line}\n`)

function minutesFrom(text: string): number {
  const minutes = Number(text)
  if (minutes > 0 && Number.isFinite(minutes)) return minutes
  throw new Error(`--minutes is ${text}, but must be a number above 0`)
}

async function soakJobs(text: string): Promise<void> {
  const jobs = Number(text)
  if (!Number.isInteger(jobs) || jobs < 1)
    throw new Error(`--jobs is ${text}, but must be a whole number above 0`)
  const cluster = await NodeCluster.startInsecure(3)
  const report = await jobStorm(cluster.url, {
    jobs,
    kills: Math.ceil(jobs / 20_000),
    places: 4,
    report: tell,
  })
  process.stdout.write(options.json ? `${JSON.stringify(report)}\n` : formatJobStorm(report))
  process.exitCode = isSound(report) ? 0 : 1
}

function conclude(report: { readonly problems: readonly string[] }): void {
  process.stdout.write(`${JSON.stringify(report, undefined, options.json ? 0 : 2)}\n`)
  process.exitCode = report.problems.length === 0 ? 0 : 1
}

async function soakRegions(where: string): Promise<void> {
  const drill = (regions: Regions) => regionDrill(regions, 10_000)
  if (where === 'processes') conclude(await inDelayedProcesses(6, drill))
  else if (where === 'simulated')
    conclude(await inSimulatedRegions(wholeNumber('--seed', options.seed ?? '1'), 9, drill))
  else throw new Error(`--regions is ${where}, but must be simulated or processes`)
}

async function main(): Promise<void> {
  const soak = new Soak({
    minutes: minutesFrom(options.minutes),
    seed,
    report: tell,
  })
  const report = await soak.run()
  process.stdout.write(formatReport(report))
  if (options.json) process.stdout.write(`${JSON.stringify(report)}\n`)
  process.exitCode = isPassed(report) ? 0 : 1
}

// Ends the nodes as well: they are children, and go with this process.
process.once('SIGINT', () => process.exit(130))
process.once('SIGTERM', () => process.exit(143))

if (options.help) process.stdout.write(usage)
else {
  try {
    if (options.transactions !== undefined)
      conclude(await transactionStorm(wholeNumber('--transactions', options.transactions)))
    else if (options.hosts)
      conclude(await hostsSoak({ minutes: minutesFrom(options.minutes), seed, report: tell }))
    else if (options.growth)
      conclude(await growth({ nodes: 9, shards: 36, calls: 20_000, deviationMax: 0.1, report: tell }))
    else if (options.regions !== undefined) await soakRegions(options.regions)
    else if (options.tree !== undefined) conclude(await treeDrill(options.tree, tell))
    else if (options['full-disks']) conclude(await fullDisks())
    else if (options.topics) conclude(await topicStorm({ messages: 1_000_000, rate: 10_000, report: tell }))
    else if (options['all-blocks'])
      conclude(await shopSoak({ minutes: minutesFrom(options.minutes), calmMs: 25_000, report: tell }))
    else await (options.jobs === undefined ? main() : soakJobs(options.jobs))
  } catch (error) {
    process.stderr.write(`${inspect(error)}\n`)
    process.exitCode = 1
  } finally {
    await killAllChildren()
    // After a failure, its clients would go on trying.
    if (process.exitCode === 1) process.stdout.write('', () => process.exit())
  }
}
