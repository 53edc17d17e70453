/** The type of `Given` once every field with a default is present. */
export type Defaulted<Defaults, Given> = Omit<Given, keyof Defaults> & {
  readonly [Name in keyof Defaults]: Name extends keyof Given
    ? Defaults[Name] | Exclude<Given[Name], undefined>
    : Defaults[Name]
}

/** Fills in the defaults. A field that is `undefined` counts as not given. */
export function withDefaults<const Defaults extends object, Given extends object>(
  defaults: Defaults,
  given: Given,
): Defaulted<Defaults, Given> {
  const defined = Object.entries(given).filter(([, value]) => value !== undefined)
  return { ...defaults, ...Object.fromEntries(defined) } as Defaulted<Defaults, Given>
}
