import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { StoreModel } from '../../../core/model/store-model.ts'
import type { DrawnCommand } from './command.ts'
import { drawCommands } from './draw-commands.ts'
import { type Difference, play } from './play.ts'
import { shrinkCommands } from './shrink-commands.ts'

/** Options for {@link differentialRun}. */
export interface DifferentialOptions {
  /** Connections to one server, used in rotation. Nothing else may write to it during the run. */
  readonly stores: readonly Store[]
  /** The clock, timers and randomness that the run uses. */
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** The seed from which the commands are generated. */
  readonly seed: number | string
  /** The number of random commands to run. */
  readonly commands: number
  /** Creates a fresh reference model. Default: the store model of the built-in engines. */
  readonly model?: () => StoreModel
  /** How many leases to let expire. The test waits for each one. Default: 1. */
  readonly lapses?: number
  /** The maximum number of reruns spent on shrinking a failure. Default: 200. */
  readonly shrinkRunsMax?: number
}

/** The result of {@link differentialRun}. */
export interface DifferentialResult {
  /** The seed of the run. */
  readonly seed: number | string
  readonly commands: number
  /** The mismatch between the engine and the model, if any. */
  readonly difference?: Difference & {
    /** The shortest list of commands found that still fails. */
    readonly shortest: readonly DrawnCommand[]
    /** A readable report with the seed, the commands and both results. */
    readonly text: string
  }
}

/**
 * Runs the same random commands against an engine and the reference model, and compares every response, event
 * and the final state. Shrinks the commands on a mismatch. The engine need not be empty.
 */
export async function differentialRun(options: DifferentialOptions): Promise<DifferentialResult> {
  const { stores, world, seed, lapses = 1, shrinkRunsMax = 200 } = options
  if (stores.length === 0) throw invalidArgument('stores', stores.length, 'one store or more')
  const newModel = options.model ?? (() => new StoreModel())
  const commands = drawCommands({ seed, commands: options.commands, lapses })
  const attempt = (list: readonly DrawnCommand[]): Promise<Difference | undefined> =>
    play(list, { stores, world, model: newModel() })
  const first = await attempt(commands)
  const summary = { seed, commands: options.commands }
  if (first === undefined) return summary
  let difference = first
  const shortest = await shrinkCommands(
    commands.slice(0, first.at + 1),
    async (shorter) => {
      const found = await attempt(shorter)
      if (found !== undefined) difference = found
      return found !== undefined
    },
    shrinkRunsMax,
  )
  return {
    ...summary,
    difference: { ...difference, shortest, text: textOf(seed, options.commands, difference, shortest) },
  }
}

function textOf(
  seed: number | string,
  commands: number,
  { at, command, expected, actual }: Difference,
  shortest: readonly DrawnCommand[],
): string {
  const lines = shortest.map((each, i) => `  ${i}: ${JSON.stringify(each)}`)
  return [
    `seed ${seed}, ${commands} commands: the engine differs from the model at ${command === undefined ? 'the end' : `command ${at}`} of`,
    ...lines,
    `model:  ${expected}`,
    `engine: ${actual}`,
  ].join('\n')
}
