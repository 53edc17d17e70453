/**
 * Moves the value of each alias to the option that it stands for, as in `{ maxJobs: 'jobsMax' }`. Call it before
 * validating. If both are set, the original wins, as it does in releases that do not know the alias.
 */
export function resolveAliases<Options extends object | undefined>(
  options: Options,
  aliases: NoInfer<{ readonly [Alias in keyof NonNullable<Options>]?: keyof NonNullable<Options> }>,
): Options {
  if (typeof options !== 'object' || options === null) return options
  let resolved = options as Record<string, unknown>
  for (const alias of Object.keys(aliases)) {
    if (resolved[alias] === undefined) continue
    const original = Reflect.get(aliases, alias) as string
    const { [alias]: value, ...others } = resolved
    others[original] = resolved[original] ?? value
    // Options may be an instance of a class, with handlers as its methods.
    resolved = Object.setPrototypeOf(others, Object.getPrototypeOf(options))
  }
  return resolved as Options
}
