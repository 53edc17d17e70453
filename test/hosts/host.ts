import { execFileSync } from 'node:child_process'
import { Child } from '../processes/support/child.ts'

export type Environment = Readonly<Record<string, string>>

const namespaces = ['--net', '--mount', '--uts', '--ipc']

/** Arguments of `unshare`. Namespaces without names leave nothing behind, however the test ends. */
export const isolation = [...namespaces, '--pid', '--fork', '--kill-child', '--mount-proc']

/** A machine made of Linux namespaces. It shares the file system, and ends with this process. */
export class Host {
  readonly #init: Child
  readonly #folder: string
  readonly #children: Child[] = []

  private constructor(init: Child, folder: string) {
    this.#init = init
    this.#folder = folder
  }

  /** Its programs run in `folder`. */
  static async boot(folder: string): Promise<Host> {
    const init = Child.program('unshare', [...isolation, 'cat'])
    init.say('{"booted":true}')
    await init.event({ booted: true })
    return new Host(init, folder)
  }

  /** Runs a short shell script, and returns its output. Throws if a command fails. */
  shell(script: string): string {
    return execFileSync('nsenter', [...this.#entry({}), 'sh', '-ec', script], {
      encoding: 'utf8',
      stdio: 'pipe',
    })
  }

  /** Adds `eth0`, and puts the cable's other end into `other` as `port`. */
  plugInto(other: Host, port: string): void {
    const cable = `link add name eth0 type veth peer name ${port} netns ${other.#init.pid}`
    execFileSync('nsenter', [`--target=${this.#init.pid}`, '--net', 'ip', ...cable.split(' ')])
  }

  start(words: readonly string[], env: Environment = {}): Child {
    const child = Child.program('nsenter', [...this.#entry(env), ...words])
    this.#children.push(child)
    return child
  }

  /** Resolves with the program's output. Rejects if it fails. */
  async run(words: readonly string[], env: Environment = {}): Promise<string> {
    const child = this.start(words, env)
    if ((await child.ending()).code !== 0) throw new Error(`${words.join(' ')} failed: ${child.errors}`)
    return child.lines.join('\n')
  }

  /** Kills all its processes at once. */
  async powerOff(): Promise<void> {
    await this.#init.kill()
    await Promise.all(this.#children.map((child) => child.ended))
  }

  /** Programs inherit only PATH, so they see no proxy settings or credentials of this machine. */
  #entry(env: Environment): string[] {
    const { pid, isRunning } = this.#init
    if (!isRunning) throw new Error('the host is off')
    const variables = Object.entries({ PATH: process.env['PATH'], HOME: this.#folder, ...env })
    return [
      ...[`--target=${pid}`, ...namespaces, `--pid=/proc/${pid}/ns/pid_for_children`],
      ...['env', '-i', '-C', this.#folder, ...variables.map((each) => each.join('='))],
    ]
  }
}
