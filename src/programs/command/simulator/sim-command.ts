// `althing sim SUBJECT` runs a deterministic simulation with faults for each seed, and reports broken invariants.
import { closeSync, openSync, writeSync } from 'node:fs'
import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkProtocol } from '../../../cluster/node/cluster-protocol.ts'
import {
  type ConsensusProtocol,
  consensusProtocols,
  isConsensusProtocol,
  protocolCapabilities,
} from '../../../protocols/consensus.ts'
import { isSyncProtocol } from '../../../protocols/machine.ts'
import { consensusFaults } from '../../../testing/consensus/consensus-faults.ts'
import { checkConsensusOptions } from '../../../testing/consensus/simulate-consensus.ts'
import { type RecipeName, recipeNames } from '../../testing/recipe-simulation/recipe-names.ts'
import { clusterSizes } from '../../../testing/store-simulation/configuration.ts'
import type { RunReport } from '../../../testing/store-simulation/run-report.ts'
import { Sweep } from '../../testing/store-simulation/sweep.ts'
import { formatStep } from '../../../testing/store-simulation/trace.ts'
import { parseFaultClasses, parseFaults } from '../../../testing/world/fault-plan.ts'
import { NodeClock } from '../../../world/clock.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Form, type Typed } from '../../../cli/command-form.ts'
import { describeFailure, describeProgress, describeSummary, replayCommand } from './format-sim.ts'
import { registerMachineSims } from './machine-sim.ts'
import { parseSeeds } from './seed-range.ts'
import { SimJob } from './sim-jobs.ts'
import { type BlockSimName, blockSims, isBlockSim, runSimTask, type SimTask } from './sim-task.ts'
import type { RecipeEngine } from '../../../testing/recipe-simulation/workload-configuration.ts'

const shared = {
  '--seeds <range>': ['random seed to run, or a range FIRST..LAST', '1..100'],
  '--faults <list>': [
    'faults to inject: all, none, or fault classes separated by commas (docs/guides/testing.md)',
    'all',
  ],
  '--seconds <number>': 'simulated seconds of fault injection (default: random, 8 to 20)',
  '--jobs <number>': ['number of seeds to run in parallel, each in its own process', '2'],
  '--stop-on-first': 'stop at the first seed that fails',
  '--twice': 'check determinism: run each seed twice and compare the logs',
  '--json': 'print one JSON object',
} as const
const storeFlags = {
  '--nodes <number>': 'cluster size: 3 or 5, or with pbft 4 or 7 (default: random)',
  '--cluster-protocol <name>': 'protocol of the default store: raft, paxos, zab or pbft (default: raft)',
  '--protocol <name>': 'add groups that are replicated by primary-backup or chain',
  '--judge <view>':
    "set to 'clients' to inject targeted faults and check only what clients observed (default: check all invariants)",
  '--trace <file>': 'write every protocol event of a single seed to this file, as JSON lines',
} as const
const consensusFlags = {
  '--faults <list>': [`faults to inject: all, none, or any of ${consensusFaults.join(', ')}`, 'all'],
  '--seconds <number>': 'simulated seconds of fault injection (default: random, 4 to 12)',
  '--nodes <number>': 'initial number of members, up to 64 (default: random)',
  '--trace <file>': storeFlags['--trace <file>'],
} as const
const liarFlags = {
  '--liars <number>':
    'number of Byzantine members (default: either none, or the most that the protocol tolerates)',
} as const

export type SimOptions = Typed<typeof shared & typeof storeFlags & typeof liarFlags> & {
  readonly engine?: string
}

export type SimSubject = 'store' | BlockSimName | ConsensusProtocol | RecipeName

/** The command's output. Tests replace it. */
export interface SimTerminal {
  out(text: string): void
  error(text: string): void
}

const clock = new NodeClock()
const progressEveryMs = 2_000

/** Adds `sim store`, and `sim` for each consensus protocol and each block. */
export async function registerSimCommand(
  program: Command,
  terminal: SimTerminal = processTerminal,
): Promise<void> {
  const sim = program
    .command('sim')
    .description('run Althing in a simulator with faults, and check its guarantees')
  const add = (subject: SimSubject, about: string, takes: Form): void => {
    addCommand(sim, subject, {
      about,
      more: '\nExit code: 0 if every invariant held, 1 if one was violated or a history could not be checked.',
      isLocal: true,
      takes: { ...shared, ...takes },
      run: async (options: object) => {
        process.exitCode = await runSimCommand(subject, options as SimOptions, terminal)
      },
    })
  }
  add('store', 'simulate clusters, one run for each seed', storeFlags)
  for (const name of Object.keys(blockSims).filter(isBlockSim)) {
    const { simulation } = await blockSims[name]()
    add(name, simulation.about, simulation.takes)
  }
  for (const protocol of consensusProtocols)
    add(protocol, `simulate the ${protocol} protocol in isolation, one run for each seed`, {
      ...consensusFlags,
      ...(protocolCapabilities[protocol].toleratesLiars && liarFlags),
    })
  for (const recipe of recipeNames)
    add(recipe, `simulate clients that use ${recipe}, one run for each seed`, {
      '--engine <name>': ['engine to simulate: local or cluster', 'cluster'],
    })
  await registerMachineSims(sim, terminal)
}

/** Runs the seeds on `--jobs` child processes, or in this process if that is 1. Returns the exit code. */
export async function runSimCommand(
  subject: SimSubject,
  options: SimOptions,
  terminal: SimTerminal,
): Promise<number> {
  const range = parseSeeds(options.seeds)
  const taskOf = isConsensusProtocol(subject)
    ? consensusTasksOf(subject, options)
    : await tasksOf(subject, options)
  if (options.trace !== undefined && range.first !== range.last) {
    throw invalidArgument('--trace', options.seeds, 'used with a single seed')
  }
  const startedMs = clock.monotonicMs()
  const sweep = new Sweep()
  const replay = (seed: number): string => replayCommand(subject, options, seed)
  let shownMs = startedMs
  const record = (report: RunReport): void => {
    sweep.add(report)
    if (options.json !== true && report.verdict === 'violation')
      terminal.out(describeFailure(report, replay(report.seed)))
    const nowMs = clock.monotonicMs()
    if (nowMs - shownMs < progressEveryMs) return
    shownMs = nowMs
    terminal.error(describeProgress(sweep, range.last - range.first + 1, nowMs - startedMs))
  }
  const shouldStop = (): boolean => options.stopOnFirst === true && sweep.hasFailed
  const jobs = Math.min(wholeNumber('--jobs', options.jobs), range.last - range.first + 1)
  let nextSeed = range.first
  const work = async (): Promise<void> => {
    const job = jobs === 1 ? undefined : new SimJob()
    const run: RunSeed = (task) => job?.run(task) ?? runTraced(task, options.trace)
    try {
      while (nextSeed <= range.last && !shouldStop()) {
        const task = taskOf(nextSeed++)
        record(await (options.twice === true ? runTwice(run, task) : run(task)))
      }
    } finally {
      job?.stop()
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  const summary = sweep.summary()
  const elapsedMs = clock.monotonicMs() - startedMs
  if (options.json === true)
    terminal.out(
      `${JSON.stringify({ ...summary, elapsedMs, replay: summary.failed.map(({ seed }) => replay(seed)) })}\n`,
    )
  else terminal.out(describeSummary(summary, elapsedMs))
  return summary.failed.length === 0 && summary.unknown.length === 0 ? 0 : 1
}

type RunSeed = (task: SimTask) => Promise<RunReport>

/** Runs a seed twice, and reports a violation if the two event logs differ. */
async function runTwice(run: RunSeed, task: SimTask): Promise<RunReport> {
  const first = await run(task)
  const second = await run(task)
  if (first.logHash === second.logHash) return first
  const message = `two runs of seed ${task.options.seed} diverged, with log hashes ${first.logHash} and ${second.logHash}`
  return {
    ...first,
    verdict: 'violation',
    violation: { invariant: 'deterministic', message, explanation: '' },
  }
}

async function runTraced(task: SimTask, file: string | undefined): Promise<RunReport> {
  if (file === undefined) return runSimTask(task)
  const trace = openSync(file, 'w')
  try {
    return await runSimTask(task, (step) => writeSync(trace, formatStep(step)))
  } finally {
    closeSync(trace)
  }
}

function consensusTasksOf(protocol: ConsensusProtocol, typed: SimOptions): (seed: number) => SimTask {
  const options = {
    protocol,
    faults: parseFaults(typed.faults, consensusFaults),
    seconds: wholeNumber('--seconds', typed.seconds),
    nodes: wholeNumber('--nodes', typed.nodes),
    liars: wholeNumber('--liars', typed.liars, 0),
  }
  checkConsensusOptions(options)
  return (seed) => ({ kind: 'consensus', options: { ...options, seed } })
}

/** Checks the flags of a store's or a block's simulation, and returns a function that builds each seed's task. */
async function tasksOf(
  subject: Exclude<SimSubject, ConsensusProtocol>,
  typed: SimOptions,
): Promise<(seed: number) => SimTask> {
  const { faults, nodes, engine, seconds, protocol, clusterProtocol, judge } = typed
  const shared = {
    faults: parseFaultClasses(faults),
    seconds: wholeNumber('--seconds', seconds),
  }
  if (subject === 'store') {
    const size = wholeNumber('--nodes', nodes)
    const protocolName = checkProtocol('--cluster-protocol', clusterProtocol)
    const sizes = clusterSizes(protocolName)
    const chosen = sizes.find((each) => each === size)
    if (size !== chosen) throw invalidArgument('--nodes', size, sizes.join(' or '))
    if (protocol !== undefined && !isSyncProtocol(protocol))
      throw invalidArgument('--protocol', protocol, "'primary-backup' or 'chain'")
    if (judge !== undefined && judge !== 'clients') throw invalidArgument('--judge', judge, "'clients'")
    if (judge !== undefined && protocol !== undefined)
      throw invalidArgument('--protocol', protocol, 'absent with --judge')
    return (seed) => ({
      kind: 'store',
      options: { ...shared, nodes: chosen, clusterProtocol: protocolName, protocol, judge, seed },
    })
  }
  if (isBlockSim(subject)) {
    const fixed = (await blockSims[subject]()).simulation.optionsOf(typed)
    return (seed) => ({ kind: 'block', name: subject, options: { ...shared, ...fixed, seed } })
  }
  const chosen = engineOf(engine)
  return (seed) => ({ kind: 'recipe', options: { ...shared, recipe: subject, engine: chosen, seed } })
}

function engineOf(name = 'cluster'): RecipeEngine {
  if (name !== 'local' && name !== 'cluster') throw invalidArgument('--engine', name, "'local' or 'cluster'")
  return name
}

const processTerminal: SimTerminal = {
  out: (text) => process.stdout.write(text),
  error: (text) => process.stderr.write(text),
}
