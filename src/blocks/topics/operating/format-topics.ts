// Formats reports about topics as text for the CLI.
import { counted } from '../../../core/base/counted.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { formatTable } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { TopicSettings } from '../../../core/contracts/log.ts'
import type { MessagePage, MessageView } from './message-finder.ts'
import type { GroupReport, PartitionReport, TopicReport } from './topic-report.ts'

export function formatTopics(topics: readonly TopicReport[], nowMs: number): string {
  if (topics.length === 0) return 'there are no topics\n'
  return formatTable([
    ['TOPIC', 'PARTITIONS', 'MESSAGES', 'SIZE', 'GROUPS', 'LAG', 'OLDEST UNREAD', ''],
    ...topics.map(({ name, partitions, messages, bytes, groups, lag, unreadSinceMs }) => {
      const notes = [
        ...(partitions.some(({ problem }) => problem !== undefined) ? ['partitions do not answer'] : []),
        ...(partitions.some(({ heldUp }) => heldUp !== undefined) ? ['held up by a transaction'] : []),
      ]
      const metrics = [partitions.length, messages, sizeText(bytes), groups.length, lag ?? '-']
      return [name, ...metrics, ageText(unreadSinceMs, nowMs), notes.join('; ')]
    }),
  ])
}

export function formatTopic(topic: TopicReport, nowMs: number): string {
  const { partitions, groups, problem } = topic
  const table = formatTable([
    ['PARTITION', 'LEADER', 'SIZE', 'START', 'END', ''],
    ...partitions.map((each) => {
      const { partition, leader = '-', bytes, start = '-', end = '-' } = each
      return [partition, leader, sizeText(bytes), start, end, partitionNote(each, nowMs)]
    }),
  ])
  const none = problem === undefined ? 'no consumer group reads it' : `its groups are not shown: ${problem}`
  return [
    formatSettings({ ...topic, partitions: partitions.length }),
    table,
    ...(groups.length === 0 ? [textLines([none])] : groups.map((group) => formatGroup(group, nowMs))),
  ].join('\n')
}

export function formatSettings(topic: TopicSettings): string {
  const { name, partitions, retentionMs, retentionBytes, compact } = topic
  const rules = [
    ...(retentionMs === undefined ? [] : [`messages for ${formatDurationMs(retentionMs)}`]),
    ...(retentionBytes === undefined ? [] : [`up to ${formatBytes(retentionBytes)} in each partition`]),
    ...(compact === true ? ['the newest message of each key'] : []),
  ]
  return textLines([
    `${name}: ${counted(partitions, 'partition')}; keeps ${rules.join(', ') || 'all messages'}`,
  ])
}

export function formatMessages({ messages, next }: MessagePage): string {
  const lines = messages.length === 0 ? ['no messages'] : messages.map(messageLine)
  if (messages.some(({ isCut }) => isCut))
    lines.push('some messages are truncated: raise --bytes to see more')
  return textLines(next === undefined ? lines : [...lines, `more: --from ${next}`])
}

/** Formats the offsets before and after a reset or a trim. */
export function formatMoves(
  moves: readonly { readonly partition: number; readonly from?: number | undefined; readonly to: number }[],
  effectOf: (step: number) => string,
  isDryRun: boolean,
): string {
  const table = formatTable([
    ['PARTITION', 'FROM', 'TO', ''],
    ...moves.map(({ partition, from, to }) => {
      if (from === undefined) return [partition, '-', to, 'had no offset']
      return [partition, from, to, from === to ? '' : effectOf(to - from)]
    }),
  ])
  return isDryRun ? `${table}dry run: nothing has changed\n` : table
}

function formatGroup({ name, members, lag, partitions }: GroupReport, nowMs: number): string {
  const programs = new Map(members.map(({ id, program }) => [id, `${id} (${program})`]))
  const idle = members.filter((member) => member.partitions.length === 0)
  const table = formatTable([
    ['PARTITION', 'OFFSET', 'LAG', 'OLDEST UNREAD', 'READ BY', ''],
    ...partitions.map(({ partition, offset = '-', lag = '-', unreadSinceMs, owner, missed }) => [
      ...[partition, offset, lag, ageText(unreadSinceMs, nowMs)],
      owner === undefined ? 'nobody' : (programs.get(owner) ?? owner),
      missed === undefined ? '' : `${missed} were deleted unread`,
    ]),
  ])
  const head = textLines([`group ${name}: ${counted(members.length, 'member')}, lag ${lag}`])
  return head + table + textLines(idle.map(({ id }) => `without a partition: ${programs.get(id)}`))
}

function partitionNote({ problem, heldUp }: PartitionReport, nowMs: number): string {
  if (heldUp === undefined) return problem ?? ''
  const { producer, program = producer, offset, sinceMs } = heldUp
  return `readers wait at ${offset}: a transaction of ${program} has been open for ${ageText(sinceMs, nowMs)}`
}

function messageLine(message: MessageView): string {
  const { partition, offset, timeMs, headers, isCut } = message
  const key = message.key === undefined ? binary(message.keyBase64) : JSON.stringify(message.key)
  return [
    `${partition}:${offset}`,
    formatTime(timeMs),
    ...(key === undefined ? [] : [`key ${key}`]),
    ...(headers === undefined ? [] : [`headers ${JSON.stringify(headers)}`]),
    (message.value ?? binary(message.valueBase64) ?? '(no value)') + (isCut === true ? ' ...' : ''),
  ].join('  ')
}

function binary(base64: string | undefined): string | undefined {
  return base64 === undefined ? undefined : `(base64) ${base64}`
}

function sizeText(bytes: number | undefined): string {
  return bytes === undefined ? '-' : formatBytes(bytes)
}

function ageText(sinceMs: number | undefined, nowMs: number): string {
  if (sinceMs === undefined) return '-'
  return formatDurationMs(Math.max(1, Math.round((nowMs - sinceMs) / 1_000)) * 1_000)
}
