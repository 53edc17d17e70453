/** The clock of `@sinonjs/fake-timers`, which Vitest and Jest use. It keeps each replaced function as `_name`. */
export interface FakeClock {
  hrtime(): [number, number]
  setTimeout(callback: () => void, delayMs: number): unknown
  tickAsync?: (ms: number) => Promise<number>
  setSystemTime?: (time?: number | Date) => void
  clearTimeout(timer: unknown): void
  readonly _setTimeout?: typeof setTimeout
  readonly _setImmediate?: typeof setImmediate
  readonly _nextTick?: (callback: () => void) => void
}

type Faked = { readonly clock?: FakeClock }

/** Returns the installed fake clock, if any. It checks three functions, since a spy may hide the clock on one. */
export function fakeClock(): FakeClock | undefined {
  return (setTimeout as Faked).clock ?? (clearTimeout as Faked).clock ?? (clearInterval as Faked).clock
}

/** Calls the real `setImmediate`, even under fake timers. */
export function realImmediate(callback: () => void): void {
  const immediate = (setImmediate as Faked).clock?._setImmediate ?? setImmediate
  immediate(callback)
}

/** Gives `settle` one turn of the event loop before each `advanceTimersByTimeAsync` resolves. */
export function afterEachAdvance(clock: FakeClock, settle: () => void): void {
  const advance = clock.tickAsync?.bind(clock)
  if (advance === undefined) return
  clock.tickAsync = async (ms) => {
    const nowMs = await advance(ms)
    settle()
    await new Promise<void>(realImmediate)
    return nowMs
  }
}

export function afterEachWallStep(clock: FakeClock, stepped: () => void): void {
  const step = clock.setSystemTime?.bind(clock)
  if (step === undefined) return
  clock.setSystemTime = (time) => {
    step(time)
    stepped()
  }
}
