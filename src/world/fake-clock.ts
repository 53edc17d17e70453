/** The clock of `@sinonjs/fake-timers`, which Vitest and Jest use. It keeps each function that it replaces as `_name`. */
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

/** The fake clock that is installed now. A spy may hide it on one of the functions. */
export function fakeClock(): FakeClock | undefined {
  return (setTimeout as Faked).clock ?? (clearTimeout as Faked).clock ?? (clearInterval as Faked).clock
}

/** `setImmediate`, but the real one under fake timers. */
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
