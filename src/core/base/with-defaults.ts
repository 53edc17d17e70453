/** `Given` over `Defaults`: what has a default is always there. */
export type Defaulted<Defaults, Given> = Omit<Given, keyof Defaults> & {
  readonly [Name in keyof Defaults]: Name extends keyof Given
    ? Defaults[Name] | Exclude<Given[Name], undefined>
    : Defaults[Name]
}

/** `given` over `defaults`. A field that is `undefined` counts as not given. */
export function withDefaults<const Defaults extends object, Given extends object>(
  defaults: Defaults,
  given: Given,
): Defaulted<Defaults, Given> {
  const said = Object.entries(given).filter(([, value]) => value !== undefined)
  return { ...defaults, ...Object.fromEntries(said) } as Defaulted<Defaults, Given>
}
