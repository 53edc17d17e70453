import type { FaultClass } from './fault-classes.ts'
import type { FaultInjector } from './fault-injector.ts'
import type { FaultRate } from './fault-plan.ts'
import type { CrashRule } from './file-content.ts'
import type { LinkConditions } from './network-links.ts'
import type { Damage, SimulatedDisk } from './simulated-disk.ts'
import type { CrashKind, SimulatedProcess } from './simulated-process.ts'

interface Fault {
  readonly injector: FaultInjector
  readonly name: FaultClass
  readonly rate: FaultRate
}

/** Injects the fault. Returns false if the survivability rule leaves nothing that it may harm. */
type FaultAction = (fault: Fault) => boolean

/** Makes an action that harms the process that `pick` returns, if any. `harm` returns false if it did nothing. */
function toOne(
  pick: (injector: FaultInjector) => SimulatedProcess | undefined,
  harm: (process: SimulatedProcess, fault: Fault) => boolean | void,
): FaultAction {
  return (fault) => {
    const process = pick(fault.injector)
    return process !== undefined && harm(process, fault) !== false
  }
}

const stoppable = (injector: FaultInjector): SimulatedProcess | undefined => injector.pickToStop()
const running = (injector: FaultInjector): SimulatedProcess | undefined => injector.pickRunning()
const anyProcess = ({ random, options }: FaultInjector): SimulatedProcess => random.pick(options.processes)

/** How `FaultInjector` injects each class of fault. */
export const faultActions: Readonly<Record<FaultClass, FaultAction>> = {
  delay: impairing((severity) => ({ delayMsMean: 1 + 100 * severity })),
  loss: impairing((severity) => ({ lossRate: 0.01 + 0.3 * severity })),
  duplicate: impairing((severity) => ({ duplicateRate: 0.05 + 0.45 * severity })),
  reorder: impairing((severity) => ({ reorderRate: 0.05 + 0.45 * severity })),
  'slow-link': impairing((severity) => ({ bytesPerMs: 1 + 500 * (1 - severity) })),
  /** Isolates one host, or splits them in two at random. */
  partition: ({ injector, name, rate }) => {
    const [group, others] = split(injector)
    if (group.length === 0 || others.length === 0) return false
    injector.note(name, group.join(','), `from ${others.join(',')}`)
    injector.undoLater(rate, injector.simulation.network.partition(group, others))
    return true
  },
  'one-way': ({ injector, name, rate }) => {
    const [group, others] = split(injector)
    if (group.length === 0 || others.length === 0) return false
    const [from, to] = injector.random.chance(0.5) ? [group, others] : [others, group]
    injector.note(name, from.join(','), `to ${to.join(',')}`)
    injector.undoLater(rate, injector.simulation.network.blockOneWay(from, to))
    return true
  },
  break: ({ injector, name }) => {
    const { random, hosts, simulation } = injector
    const [a, b] = random.shuffle(hosts)
    if (a === undefined) return false
    const other = random.chance(0.5) ? undefined : b
    const brokenCount = simulation.network.breakConnections(a, other)
    if (brokenCount > 0) injector.note(name, a, `${brokenCount} connections to ${other ?? 'all'}`)
    return brokenCount > 0
  },
  crash: toOne(stoppable, (process, { injector, name, rate }) => {
    const kind = injector.random.pick<CrashKind>(['power', 'kill'])
    injector.note(name, process.name, kind)
    process.crash(kind)
    injector.undoLater(rate, () => injector.revive(process))
  }),
  restart: toOne(stoppable, (process, { injector, name }) => {
    const kind = injector.random.pick<CrashKind>(['power', 'kill'])
    injector.note(name, process.name, kind)
    process.restart(kind)
  }),
  pause: toOne(running, (process, { injector, name, rate }) => {
    if (process.isPaused) return false
    injector.note(name, process.name, '')
    process.pause()
    injector.undoLater(rate, () => process.resume())
    return true
  }),
  'block-loop': toOne(running, (process, { injector, name, rate }) => {
    const durationMs = injector.drawDurationMs(rate)
    injector.note(name, process.name, `${durationMs} ms`)
    injector.atHeal(process.blockLoop(durationMs), durationMs)
  }),
  /** Up to 1 %: a hundred times the drift of quartz, as a badly calibrated virtual machine may show. */
  'clock-drift': toOne(anyProcess, ({ name: target, clock }, { injector, name, rate }) => {
    const clockRate = 1 + injector.random.between(-0.01, 0.01) * Math.max(0.1, rate.severity)
    injector.note(name, target, clockRate.toFixed(6))
    clock.setRate(clockRate)
    injector.undoLater(rate, () => clock.setRate(1))
  }),
  'clock-step': toOne(anyProcess, ({ name: target, clock }, { injector, name, rate }) => {
    const reachMs = Math.ceil(10 + 600_000 * rate.severity)
    const byMs = injector.random.integer(-reachMs, reachMs)
    injector.note(name, target, `${byMs} ms`)
    clock.stepWall(byMs)
  }),
  'torn-write': crashInSync('torn'),
  'lost-write': crashInSync('lost'),
  'write-error': failNext('write'),
  'sync-error': failNext('sync'),
  /** Restarts the process, and fails one of its first reads. It must not take unreadable data for missing data. */
  'read-error': toOne(stoppable, (process, { injector, name, rate }) => {
    process.restart('kill')
    const hasFailed = (): void => {
      injector.note(name, process.name, '')
      injector.undoLater(rate, () => injector.revive(process))
    }
    process.disk.failNext('read', 1, hasFailed, injector.random.integer(0, 4))
  }),
  /** The disk is full or nearly so for a while. A process that has exited for that is restarted afterwards. */
  'disk-full': toOne(stoppable, (process, { injector, name, rate }) => {
    const { conditions, usedBytes } = process.disk
    if (conditions.isFull || Number.isFinite(conditions.capacityBytes)) return false
    const headroomBytes = injector.random.pick([0, 2_000, 20_000])
    injector.note(name, process.name, `${headroomBytes} bytes left`)
    if (headroomBytes === 0) conditions.isFull = true
    else conditions.capacityBytes = usedBytes + headroomBytes
    injector.undoLater(rate, () => {
      conditions.isFull = false
      conditions.capacityBytes = Number.POSITIVE_INFINITY
      injector.revive(process)
    })
    return true
  }),
  'bit-flip': damaging((disk, mayFlip) => {
    const flip = disk.flipRandomBit(mayFlip)
    return flip && [flip, `${flip.path} byte ${flip.byteOffset} bit ${flip.bit}`]
  }),
  /** Sectors that were written to one place also overwrite another. */
  'misdirected-write': damaging((disk, mayFlip) => {
    const copy = disk.misdirectRandomSectors(mayFlip)
    const { path, byteOffset, sectorCount, fromPath, fromOffset } = copy ?? {}
    const detail = `${path} byte ${byteOffset}: ${sectorCount} sectors of ${fromPath} byte ${fromOffset}`
    return copy && [copy, detail]
  }),
  'slow-disk': slowing((severity) => 2 + 500 * severity),
  /** At 5,000 times slower and beyond, each write takes seconds. */
  'disk-stall': slowing((severity) => 5_000 + 35_000 * severity),
}

/** Degrades all links, or those to one host, from it, or both. */
function impairing(conditionsOf: (severity: number) => Partial<LinkConditions>): FaultAction {
  return ({ injector, name, rate }) => {
    const { random, hosts, simulation } = injector
    const conditions = conditionsOf(rate.severity)
    const host = random.chance(0.5) ? undefined : random.pick(hosts)
    const way = host === undefined ? 'all' : random.pick(['both', 'from', 'to'])
    const isAny = (): boolean => true
    const isHost = (other: string): boolean => other === host
    const undos: (() => void)[] = []
    if (way === 'all') undos.push(simulation.network.impair({ from: isAny, to: isAny, conditions }))
    if (way === 'both' || way === 'from')
      undos.push(simulation.network.impair({ from: isHost, to: isAny, conditions }))
    if (way === 'both' || way === 'to')
      undos.push(simulation.network.impair({ from: isAny, to: isHost, conditions }))
    injector.note(name, `${way} ${host ?? ''}`, JSON.stringify(conditions))
    injector.undoLater(rate, () => {
      for (const undo of undos) undo()
    })
    return true
  }
}

/** Splits the hosts into two groups at random. Half of the time, the first group is a single host. */
function split({ random, hosts: all }: FaultInjector): [string[], string[]] {
  const hosts = random.shuffle([...new Set(all)])
  if (hosts.length < 2) return [[], []]
  const size = random.chance(0.5) ? 1 : random.integer(1, hosts.length - 1)
  return [hosts.slice(0, size), hosts.slice(size)]
}

/** Cuts the power during the next sync, since some data is then certain to be unsynced. */
function crashInSync(crashRule: CrashRule): FaultAction {
  return toOne(stoppable, (process, { injector, name, rate }) => {
    const { disk } = process
    const cutPower = (): void => {
      const ruleBefore = disk.conditions.crashRule
      disk.conditions.crashRule = crashRule
      injector.note(name, process.name, '')
      process.crash('power')
      disk.conditions.crashRule = ruleBefore
      injector.undoLater(rate, () => injector.revive(process))
    }
    disk.onNextSync((latencyUs) => {
      const { startCount } = process
      injector.soon(injector.random.between(0, latencyUs) / 1000, () => {
        if (process.isRunning && process.startCount === startCount) cutPower()
      })
    })
    injector.undoLater(rate, () => disk.onNextSync(undefined))
  })
}

/** A node is useless after a disk error until it restarts, so it is restarted later even if it has not exited. */
function failNext(operation: 'write' | 'sync'): FaultAction {
  return toOne(stoppable, (process, { injector, name, rate }) => {
    process.disk.failNext(operation, 1, () => {
      injector.note(name, process.name, operation)
      injector.undoLater(rate, () => {
        process.crash('kill')
        injector.revive(process)
      })
    })
  })
}

type MayFlip = ((path: string) => boolean) | undefined

/** Damages the data of a machine that has lost power. */
function damaging(
  harm: (disk: SimulatedDisk, mayFlip: MayFlip) => readonly [Damage, detail: string] | undefined,
): FaultAction {
  const mayDamage = (injector: FaultInjector): SimulatedProcess | undefined => injector.pickToDamage()
  return toOne(mayDamage, (process, { injector, name }) => {
    process.crash('power')
    const harmed = harm(process.disk, injector.options.mayFlip)
    if (harmed === undefined) {
      injector.revive(process)
      return false
    }
    const [damage, detail] = harmed
    injector.note(name, process.name, detail)
    injector.markDamaged(process, damage)
    return true
  })
}

function slowing(slownessOf: (severity: number) => number): FaultAction {
  return toOne(anyProcess, ({ name: target, disk: { conditions } }, { injector, name, rate }) => {
    if (conditions.slowness > 1) return false
    conditions.slowness = Math.ceil(slownessOf(rate.severity))
    injector.note(name, target, `${conditions.slowness} times`)
    injector.undoLater(rate, () => {
      conditions.slowness = 1
    })
    return true
  })
}
