import { type Life, lives } from './life.ts'

type Real = (...args: unknown[]) => unknown

/** What a function does when a simulated process calls it. `real` is the function itself, bound to `self`. */
export type Simulated = (call: { life: Life; real: Real; self: unknown }, ...args: never[]) => unknown

/** Replaces properties of global objects, and restores them later. */
export class Replacements {
  readonly #undos: (() => void)[] = []

  put(owner: object, key: PropertyKey, value: unknown): void {
    const before = Object.getOwnPropertyDescriptor(owner, key)
    const enumerable = before?.enumerable ?? false
    Object.defineProperty(owner, key, { value, enumerable, configurable: true, writable: true })
    this.onRestore(() => {
      if (before === undefined) Reflect.deleteProperty(owner, key)
      else Object.defineProperty(owner, key, before)
    })
  }

  /** Callers outside a simulated process get the real function. A proxy keeps its name and its properties. */
  replace(owner: object, key: string, simulated: Simulated): void {
    const apply = (real: Real, self: unknown, args: never[]): unknown => {
      const life = lives.getStore()
      if (life === undefined) return Reflect.apply(real, self, args)
      return simulated({ life, self, real: (...given) => Reflect.apply(real, self, given) }, ...args)
    }
    this.put(owner, key, new Proxy(Reflect.get(owner, key) as Real, { apply }))
  }

  onRestore(undo: () => void): void {
    this.#undos.push(undo)
  }

  restore(): void {
    for (const undo of this.#undos.splice(0).toReversed()) undo()
  }
}
