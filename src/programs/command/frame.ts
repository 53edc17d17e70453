import { Command } from 'commander'
import { version } from '../../core/base/version.ts'
import { endQuietlyWithReader } from '../../cli/output.ts'
import { reportFailure, usageFailure } from '../../cli/report.ts'
import { checkTypedValues } from './typed-values.ts'

/** Creates the `althing` program without its commands. With `asJson`, wrong usage is reported as JSON. */
export function emptyProgram(asJson: boolean): Command {
  return (
    new Command('althing')
      .description('Run a cluster, use its store, and test distributed systems.')
      .version(version)
      // Prints no help after an error, since a long help would scroll the error out of sight.
      .configureOutput({ outputError: (text, write) => write(usageFailure(text, asJson)) })
      // Wrong usage exits with 2, like our own argument errors. Commander's default is 1.
      .exitOverride((error) => process.exit(error.exitCode === 0 ? 0 : 2))
      .hook('preAction', checkTypedValues)
  )
}

/** Runs the process's command line. A failure is reported and sets the exit code. */
export async function runProcess(run: (args: string[], asJson: boolean) => Promise<unknown>): Promise<void> {
  const asJson = process.argv.includes('--json')
  endQuietlyWithReader()
  try {
    await run(process.argv.slice(2), asJson)
  } catch (error) {
    process.exitCode = reportFailure(error, asJson)
  }
}
