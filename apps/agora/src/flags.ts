/** Reads the flags of a script. A wrong one ends the process, with the reason and the usage. */
export class Flags {
  readonly #usage: string

  constructor(usage: string) {
    this.#usage = usage
  }

  /** `parse` calls `parseArgs`. */
  read<Values extends { readonly help: boolean }>(parse: () => { readonly values: Values }): Values {
    try {
      const { values } = parse()
      if (!values.help) return values
    } catch (error) {
      this.fail((error as Error).message)
    }
    process.stdout.write(this.#usage)
    return process.exit(0)
  }

  number(name: string, given: string, min: number, max: number): number {
    const value = given.trim() === '' ? Number.NaN : Number(given)
    if (!(value >= min && value <= max)) this.fail(`--${name} ${given} is not in ${min}..${max}`)
    return value
  }

  whole(name: string, given: string, min: number, max: number): number {
    const value = this.number(name, given, min, max)
    if (!Number.isInteger(value)) this.fail(`--${name} ${given} is not a whole number`)
    return value
  }

  fail(problem: string): never {
    process.stderr.write(`${problem}\n\n${this.#usage}`)
    return process.exit(2)
  }
}
