// The real store, scheduler and workers in the simulator. Only processors and memory are modelled.
import { ComputeService } from '../../../src/blocks/compute/compute-service.ts'
import { jsonBytes } from '../../../src/core/base/json-bytes.ts'
import { type Account, Limits } from '../../../src/blocks/compute/workers/limits.ts'
import type { Machine, MachineOptions, TaskOutcome } from '../../../src/blocks/compute/workers/machine.ts'
import { worldMachine } from '../../../src/blocks/compute/workers/world-machine.ts'
import type { World } from '../../../src/core/contracts/world.ts'
import { jsonIn } from '../../../src/blocks/queues/job-record.ts'
import { Simulation } from '../../../src/testing/world/simulation.ts'
import {
  type MixFigures,
  type MixOptions,
  type Placement,
  runMix,
  type Work,
  workerSize,
} from './task-mix.ts'
import { openLocalStore } from '../../../src/blocks/open-stores.ts'

interface Modelled extends Account {
  cpuMs: number
  waitMs: number
  end(outcome?: TaskOutcome): void
}

const tickMs = 100
/** Of an idle process of Node.js. */
const baseMiB = 12

/** Tasks that compute share the processor evenly. `onUse` is told the processor time. */
function modelledMachine(world: World, options: MachineOptions, onUse: (ms: number) => void): Machine {
  const machine = worldMachine(world, options)
  const limits = new Limits(machine.capacity)
  const running = new Set<Modelled>()
  let busy = 0
  const tick = (): void => {
    world.timers.after(tickMs, tick)
    const all = [...running]
    const computing = all.filter(({ cpuMs }) => cpuMs > 0).sort((a, b) => a.cpuMs - b.cpuMs)
    for (const each of all) if (each.cpuMs === 0) each.waitMs -= tickMs
    let leftMs = workerSize.cpu * tickMs
    for (const [i, each] of computing.entries()) {
      const usedMs = Math.min(each.cpuMs, leftMs / (computing.length - i))
      each.cpuMs -= usedMs
      leftMs -= usedMs
      onUse(usedMs)
    }
    busy = Math.min(1, computing.length)
    for (const [i, verdict] of limits.judge(all, tickMs).entries()) {
      const each = all[i] as Modelled
      if (typeof verdict === 'object')
        each.end({ failure: { reason: 'out-of-memory', message: verdict.kill } })
      else if (each.cpuMs === 0 && each.waitMs <= 0) each.end()
    }
  }
  world.timers.after(world.random.integer(0, tickMs), tick)
  const idle = machine.measure()
  return {
    ...machine,
    functions: ['work'],
    measure: () => ({ ...idle, use: { ...idle.use, cpu: busy * machine.capacity.cpu } }),
    run: ({ task, input }) =>
      new Promise((resolve) => {
        const { cpuMs, waitMs, memoryMiB } = jsonIn(input) as Work
        const result = jsonBytes(world.clock.wallMs())
        const end = (outcome: TaskOutcome = { result, writes: [] }): void => {
          running.delete(modelled)
          resolve(outcome)
        }
        const modelled = {
          task,
          cpuMs,
          waitMs,
          memory: (baseMiB + memoryMiB) * 1024 ** 2,
          usedMs: 0,
          creditMs: 0,
          end,
        }
        running.add(modelled)
      }),
  }
}

export async function simulateMix(
  workers: number,
  placement: Placement,
  options: MixOptions,
): Promise<MixFigures> {
  const simulation = new Simulation({ seed: 1, logCapacity: 0 })
  const figures: MixFigures[] = []
  simulation.process('pool', async (world) => {
    let usedMs = 0
    const openMachine = async (given: MachineOptions) => modelledMachine(world, given, (ms) => (usedMs += ms))
    const compute = new ComputeService({ world, store: await openLocalStore({ world }), openMachine })
    const size = { cpu: workerSize.cpu, memory: `${workerSize.memoryMiB}MiB` }
    for (let i = 0; i < workers; i++) await compute.work({ ...size, schedules: i < 3 })
    figures.push(await runMix({ world, compute, workers, usedMs: () => usedMs }, placement, options))
  })
  await simulation.runUntil(() => figures.length > 0)
  return figures[0] as MixFigures
}
