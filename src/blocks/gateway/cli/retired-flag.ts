import { type Command, Option } from 'commander'
import { refuseOlderSetting } from '../../../core/contracts/retired-setting.ts'

/** Accepts `--compatibility` as `open` accepts the option: without effect, and hidden from help. */
export function withRetiredSetting(command: Command): Command {
  return command
    .addOption(new Option('--compatibility <release>').hideHelp())
    .hook('preAction', () => refuseOlderSetting(command.getOptionValue('compatibility')))
}
