import { DataReader, type PlacedValue } from './data-reader.ts'
import { linesOf } from './parse-history.ts'

/** Process, type and function. They follow the logger's name in `jepsen.log`, and begin the line in `history.txt`. */
const operationLine =
  /(?:^|\bjepsen\.(?:util|print)(?::| -)?[ \t])[ \t]{0,16}(\d+)[ \t]+:(\S+)(?:[ \t]+:?(\S+))?/

export function isJepsenLog(text: string): boolean {
  return new RegExp(operationLine, 'm').test(text)
}

/** Yields the clients' operations in a Jepsen log, such as `INFO jepsen.util - 3 :ok :cas [1 2]`. Skips other lines. */
export function* jepsenLogRecords(text: string, maxDepth: number): Generator<PlacedValue> {
  for (const [line, content] of linesOf(text)) {
    const match = operationLine.exec(content)
    if (match === null) continue
    const [head, process = '', type = '', f = null] = match
    // After a failure, the rest of the line is a free-form error.
    const rest = type === 'invoke' || type === 'ok' ? content.slice(match.index + head.length) : ''
    const value = new DataReader(rest, { notation: 'EDN', depthMax: maxDepth, line }).first()
    yield { value: { process, type, f, value }, line }
  }
}
