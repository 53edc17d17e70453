// `althing sim` for pure protocol machines, such as elections and Chord, which need no processes or disks.
import type { Command } from 'commander'
import { type Declared, declared } from '../../../blocks/declared.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { createChordHash } from '../../../protocols/chord/identifiers.ts'
import { createKeyHash } from '../../../protocols/ring/key-hash.ts'
import type { ElectionAlgorithm } from '../../../testing/machines/election-cluster.ts'
import type { MachineReport, MachineRun, MachineSim } from '../../../testing/machines/machine-run.ts'
import { type ChordFault, chordFaults, simulateChord } from '../../../testing/machines/simulate-chord.ts'
import {
  type ElectionFault,
  electionFaults,
  simulateElection,
} from '../../../testing/machines/simulate-election.ts'
import { parseFaults } from '../../../testing/world/fault-plan.ts'
import { NodeClock } from '../../../world/clock.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { hours, replayCommand } from './format-sim.ts'
import { parseSeeds } from './seed-range.ts'
import type { SimTerminal } from './sim-command.ts'

const election = (algorithm: ElectionAlgorithm): MachineSim => ({
  faults: electionFaults,
  nodes: [2, 100],
  run: (options: MachineRun<ElectionFault>) => simulateElection({ ...options, algorithm }),
})

const builtIn = {
  bully: election('bully'),
  ring: election('ring'),
  chord: {
    faults: chordFaults,
    nodes: [6, 24],
    run: (options: MachineRun<ChordFault>, { chord }) => simulateChord({ ...options, hash: chord }),
  },
} satisfies Record<string, MachineSim>

export type MachineName = keyof typeof builtIn | keyof Declared<'machines'>

/** The built-in simulations, and those that building blocks declare. Each has `nodes`, its range of group sizes. */
async function loadMachines(): Promise<Readonly<Record<MachineName, MachineSim>>> {
  const loaders = Object.entries(declared('machines'))
  const loaded = await Promise.all(loaders.map(async ([name, load]) => [name, (await load()).machine]))
  return { ...builtIn, ...Object.fromEntries(loaded) } as Record<MachineName, MachineSim>
}

const takes = {
  '--seeds <range>': ['random seed to run, or a range FIRST..LAST', '1..100'],
  '--seconds <number>': 'simulated seconds of fault injection',
  '--stop-on-first': 'stop at the first seed that fails',
  '--json': 'print one JSON object',
} as const

export type MachineSimOptions = Typed<typeof takes> & { readonly faults: string; readonly nodes?: string }

const clock = new NodeClock()

export async function registerMachineSims(sim: Command, terminal: SimTerminal): Promise<void> {
  const machines = await loadMachines()
  for (const machine of Object.keys(machines) as MachineName[])
    addCommand(sim, machine, {
      about: `simulate ${machine}, one run for each seed`,
      more: '\nExit code: 0 if every guarantee held, 1 if one was violated.',
      isLocal: true,
      takes: {
        ...takes,
        '--faults <list>': [
          `faults to inject: all, none, or any of ${machines[machine].faults.join(', ')}`,
          'all',
        ],
        '--nodes <number>': `initial number of nodes, ${machines[machine].nodes.join(' to ')} (default: random)`,
      },
      run: async (options) => {
        process.exitCode = await runMachineSim(machine, options, terminal)
      },
    })
}

/** Runs the seeds, and returns the exit code. */
export async function runMachineSim(
  machine: MachineName,
  options: MachineSimOptions,
  terminal: SimTerminal,
): Promise<number> {
  const { first, last } = parseSeeds(options.seeds)
  const sim = (await loadMachines())[machine]
  const nodes = wholeNumber('--nodes', options.nodes)
  if (nodes !== undefined && (nodes < sim.nodes[0] || nodes > sim.nodes[1]))
    throw invalidArgument('--nodes', nodes, sim.nodes.join(' to '))
  const seconds = wholeNumber('--seconds', options.seconds)
  const faults = parseFaults(options.faults, sim.faults)
  const hashes = { chord: await createChordHash(), key: await createKeyHash() }
  const startedMs = clock.monotonicMs()
  const failed: MachineReport[] = []
  let seeds = 0
  let virtualMs = 0
  let messages = 0
  for (let seed = first; seed <= last; seed++) {
    const report = sim.run({ seed, nodes, seconds, faults }, hashes)
    seeds += 1
    virtualMs += report.virtualMs
    messages += report.messages
    if (report.violation === undefined) continue
    failed.push(report)
    if (options.json !== true) terminal.out(describeFailure(report, replayCommand(machine, options, seed)))
    if (options.stopOnFirst === true) break
  }
  const elapsedMs = clock.monotonicMs() - startedMs
  const replay = failed.map(({ seed }) => replayCommand(machine, options, seed))
  if (options.json === true)
    terminal.out(`${JSON.stringify({ seeds, failed, virtualMs, messages, elapsedMs, replay })}\n`)
  else terminal.out(describeSummary({ seeds, virtualMs, messages, elapsedMs }, failed))
  return failed.length === 0 ? 0 : 1
}

function describeFailure({ seed, nodes, violation }: MachineReport, replay: string): string {
  return `seed ${seed} fails, ${nodes} nodes\n  ${violation}\n  replay: ${replay}\n\n`
}

function describeSummary(
  sum: Readonly<Record<'seeds' | 'virtualMs' | 'messages' | 'elapsedMs', number>>,
  failed: readonly MachineReport[],
): string {
  const verdict =
    failed.length === 0
      ? 'every guarantee held'
      : `${failed.length} seeds failed: ${failed.map(({ seed }) => seed).join(', ')}`
  return `${sum.seeds} seeds in ${(sum.elapsedMs / 1000).toFixed(1)} s: ${hours(sum.virtualMs)} simulated hours, ${sum.messages} messages\n${verdict}\n`
}
