// The Chinese for the sentences of findings. `{1}` is a gap, and `(s)` a plural ending. The first match applies.
export const sentences: Readonly<Record<string, string>> = {
  // Sentences that wrap others
  '{1}; reported by {2}': '{1}；由 {2} 报告',
  '{1}. It keeps its setting until you call configure()': '{1}。在你调用 configure() 之前，它保留原有设置',
  '{1}; more {2} with the same problem: {3}': '{1}；另有 {3} 个 {2} 有同样的问题',
  '{1}. Running now: {2}': '{1}。正在运行：{2}',
  '{1}. These blocks refuse to start unless you accept that: {2}':
    '{1}。除非你接受这一点，否则这些构件拒绝启动：{2}',
  '{1}. These blocks run, but a crash or failover can lose their acknowledged writes: {2}':
    '{1}。这些构件可以运行，但崩溃或故障转移可能丢失已确认的写入：{2}',
  '{1}; its own code rejected {2}': '{1}；其中 {2} 个被它自己的代码拒绝',
  '{1}, which is slow, but has lasted less than three minutes': '{1}，偏慢，但持续不到三分钟',
  '{1}: nearly full': '{1}：即将用满',
  '{1}: it is full, and refuses writes that need space (no-space)':
    '{1}：已满，拒绝需要空间的写入（no-space）',
  '{1}; compaction frees up to {2}': '{1}；压缩最多可释放 {2}',
  '{1}. There is no full backup': '{1}。没有完整备份',
  '{1}. The last full backup is {2} old': '{1}。最近的完整备份是 {2} 之前的',
  '{1}; it lacks {2}': '{1}；其中缺少 {2}',
  '{1}: this is taking too long': '{1}：耗时过长',
  '{1}; it becomes a voter once it has caught up': '{1}；追上后将成为投票成员',
  '{1}: it receives data but does not vote': '{1}：它接收数据，但不投票',
  '{1} and is being sent a snapshot': '{1}，正在接收快照',
  'could not check for standbys: {1}': '无法检查备库：{1}',
  'could not check {1}: {2}': '无法检查{1}：{2}',
  'fix that error, or use a login that may read this, and check again':
    '修复该错误，或改用有读取权限的账号，然后重新检查',
  'and {1} more of this kind': '另有 {1} 项同类问题',
  'fix the others first': '请先处理其他各项',

  // The application's work
  'find the cause with this command': '用这条命令查找原因',
  "the queue '{1}' has {2} dead job(s)": '队列“{1}”有 {2} 个死信作业',
  "the queue '{1}' has {2} job(s) to do, but no process works on it":
    '队列“{1}”有 {2} 个待处理的作业，但没有进程在处理',
  'start a worker, or look in the log of the one that has stopped': '启动工作进程，或查看已停止进程的日志',
  'start a worker. If the jobs are no longer wanted, run this command without --dry-run':
    '启动工作进程。如果不再需要这些作业，去掉 --dry-run 后运行这条命令',
  "the job '{1}' of the queue '{2}' is a dead letter: {3}": '队列“{2}”的作业“{1}”已成为死信：{3}',
  'look for the cause, such as a lack of memory, in the log of its process. Fix it, then replay the job':
    '在其进程的日志中查找原因，例如内存不足。修复后重新执行该作业',
  '{1} was active in {2} crashes, and may be their cause': '{1}在 {2} 次崩溃时都在执行，可能是崩溃的原因',
  'look at its data, and cancel it if it cannot succeed': '查看它的数据；如果无法成功，就取消它',
  'look at its open step, and terminate the run if that cannot succeed':
    '查看它未完成的步骤；如果无法成功，就终止该运行',
  '{1} has shown no sign of life for over {2}': '{1}已超过 {2} 没有动静',
  'if it hangs, cancel it, and give its worker a timeout. If it is only slow, call job.progress() now and then':
    '如果它卡住了，取消它，并为工作进程设置 timeout。如果只是慢，请不时调用 job.progress()',
  'if it hangs, give it a timeout and deploy, or skip it. If it is only slow, call heartbeat() now and then':
    '如果它卡住了，设置 timeout 后重新部署，或跳过它。如果只是慢，请不时调用 heartbeat()',
  'if it hangs, cancel it. If it is only slow, give it a timeout, or save a checkpoint now and then':
    '如果它卡住了，取消它。如果只是慢，请设置 timeout，或不时保存检查点',
  "'{1}' has {2} parked workflow(s)": '“{1}”有 {2} 个挂起的工作流',
  "'{1}' has at least {2} failed run(s) that its code or a final HTTP error rejected":
    '“{1}”至少有 {2} 个运行被其代码或不可重试的 HTTP 错误拒绝',
  "'{1}' has at least {2} failed workflow(s) to resume or cancel":
    '“{1}”至少有 {2} 个失败的工作流需要恢复或取消',
  "workers of '{1}' are too old for runs that need Althing {2}, such as {3}":
    '“{1}”的工作进程版本过旧，无法处理需要 Althing {2} 的运行，例如 {3}',
  'run a worker of Althing {1} or later until those runs have ended':
    '在这些运行结束之前，保持一个 Althing {1} 或更高版本的工作进程',
  "'{1}' has unfinished runs, such as '{2}', but no process has its code":
    '“{1}”有未结束的运行，例如“{2}”，但没有进程载有它的代码',
  'start a process that defines it under this name. If the runs are no longer wanted, run this command without --dry-run; it compensates nothing':
    '启动一个以此名称定义它的进程。如果不再需要这些运行，去掉 --dry-run 后运行这条命令；它不会执行任何补偿',
  "'{1}' has unfinished runs of version {2}, such as '{3}', but no process has that version":
    '“{1}”有版本 {2} 的未结束运行，例如“{3}”，但没有进程载有该版本',
  'deploy code that has it, as its version or under earlier. Or move the runs to another version':
    '部署包含该版本的代码（作为 version，或列在 earlier 中），或把这些运行迁移到其他版本',
  "{1} is parked, and other runs of its key wait behind it, such as '{2}'":
    '{1}已挂起，同一个键的其他运行排在它后面，例如“{2}”',
  "fix its error and retry it, or terminate it. With perKey.exclude: ['parked'], others go ahead":
    "修复错误后重试，或终止它。设置 perKey.exclude: ['parked'] 后，其他运行可以先行",
  "the actor type '{1}' has {2} dead letter(s)": 'Actor 类型“{1}”有 {2} 条死信',
  "the actor type '{1}' has {2} undelivered message(s), but no process hosts it":
    'Actor 类型“{1}”有 {2} 条未投递的消息，但没有进程托管它',
  'start a process that calls host() for it. This command then lists that process':
    '启动一个为它调用 host() 的进程。之后这条命令会列出该进程',
  "'{1}' of the actor '{2}' (type '{3}') has been running for over {4}":
    'Actor“{2}”（类型“{3}”）的“{1}”已运行超过 {4}',
  'if it hangs, call cancel(id) or restart {1}. Give the actor type a timeout, which also allows a method to take that long':
    '如果它卡住了，调用 cancel(id) 或重启 {1}。请为该 Actor 类型设置 timeout，这也允许方法运行那么久',
  'the compute pool has {1} dead letter(s)': '计算池有 {1} 条死信',
  "the group '{1}' of the topic '{2}' has dead letters": '主题“{2}”的组“{1}”有死信',
  "the group '{1}' of the topic '{2}' is {3} message(s) behind, with {4} member(s)":
    '主题“{2}”的组“{1}”落后 {3} 条消息，有 {4} 个成员',
  "partition {1} of '{2}' cannot move, since the group '{3}' is still handling offset {4}":
    '“{2}”的分区 {1} 无法迁移，因为组“{3}”仍在处理偏移量 {4}',
  'check the handler, and restart its process or set handOverTimeout':
    '检查处理函数，并重启其进程或设置 handOverTimeout',
  'configure the topic, or give the same value in the code': '配置该主题，或在代码中给出相同的值',
  "the stream job '{1}' has failed": '流作业“{1}”已失败',
  "the stream job '{1}' is still waiting for its mapAsync function": '流作业“{1}”仍在等待它的 mapAsync 函数',
  'check what the function calls, and restart the process or give mapAsync a timeout':
    '检查该函数调用了什么，并重启进程或为 mapAsync 设置 timeout',
  "the relay of the outbox '{1}' is still sending the message {2}, and later messages of its key wait":
    '发件箱“{1}”的中继仍在发送消息 {2}，同一个键的后续消息在等待',
  "check the receiver, and restart the relay's process or give relay() a timeout":
    '检查接收方，并重启中继进程或为 relay() 设置 timeout',
  "the last run of the schedule '{1}' ended as {2}": '定时任务“{1}”最近一次运行的结果是 {2}',
  "a run of the schedule '{1}' has not ended, and holds up the later ones":
    '定时任务“{1}”有一次运行尚未结束，挡住了后续运行',
  'if it hangs, restart {1}. Give the schedule a timeout, which also allows a run to take that long':
    '如果它卡住了，重启 {1}。请为该定时任务设置 timeout，这也允许一次运行持续那么久',
  'no running process declares {1}': '没有运行中的进程声明{1}',
  'start the process that has it; if its code is gone, remove it with this command':
    '启动包含它的进程；如果代码已删除，用这条命令移除它',
  'running processes give {1} conflicting options: {2}': '运行中的进程为{1}设置了相互冲突的选项：{2}',
  'running processes give {1} different times: {2}; in use is {3}':
    '运行中的进程为{1}设置了不同的时间：{2}；当前使用 {3}',
  'running processes give {1} different options: {2}; in use is {3}':
    '运行中的进程为{1}设置了不同的选项：{2}；当前使用 {3}',
  'finish the deploy, and the remaining value applies; otherwise set the option in one place':
    '完成部署后，剩下的值即生效；否则请只在一处设置该选项',
  'finish the deploy, and the remaining definition applies; if two services share the name, rename one':
    '完成部署后，剩下的定义即生效；如果两个服务同名，请给其中一个改名',
  'read the log of {1}': '查看 {1} 的日志',

  // Members and groups
  '{1} of {2} nodes answer; node {3} is the leader': '{2} 个节点中有 {1} 个应答；节点 {3} 是领导者',
  'node {1} ({2}) does not answer': '节点 {1}（{2}）没有应答',
  'no quorum: {1} of {2} answer, {3} are needed; nothing can be written':
    '没有多数派：{2} 个节点中 {1} 个应答，需要 {3} 个；无法写入',
  'the cluster has no leader at the moment': '集群目前没有领导者',
  'node {1} is cut off from {2} by an injected network partition': '节点 {1} 被注入的网络分区与 {2} 隔开',
  'check its process and its log, and start it again: it catches up by itself. Replace it only if its machine is lost':
    '检查它的进程和日志，然后重新启动，它会自行追上。只有机器丢失时才需要替换',
  'check its process and its log, and start it again: it catches up by itself':
    '检查它的进程和日志，然后重新启动，它会自行追上',
  'start the missing members, and check that the members reach each other':
    '启动缺失的成员，并检查成员之间能否互通',
  'an election takes a second or two. If there is still no leader, check the network between the members, their event loops and their disks':
    '选举需要一两秒。如果仍没有领导者，请检查成员之间的网络、事件循环和磁盘',
  'this usually passes by itself. If not, read the log of that node':
    '这通常会自行恢复，否则请查看该节点的日志',
  'heal it in the console, under Faults': '在控制台的“故障演练”页恢复它',
  'there is no quorum': '没有多数派',
  'start the missing nodes. Until then, reads work with --serializable. If the nodes are lost for good, save a copy and restore it as a new cluster ({1})':
    '启动缺失的节点。在此之前可用 --serializable 读取。如果节点已永久丢失，保存一份副本并恢复为新集群（{1}）',
  'one node on this machine: good for development, but it cannot tolerate a failure':
    '本机只有一个节点：适合开发，但无法容忍故障',
  'if one more node fails, all writes stop': '再有一个节点故障，所有写入就会停止',
  'run three or five nodes: one or two nodes cannot tolerate a failure':
    '运行三个或五个节点：一两个节点无法容忍故障',
  'start the missing nodes, or replace them': '启动或替换缺失的节点',
  '{1} nodes survive no more failures than {2}': '{1} 个节点能容忍的故障并不比 {2} 个多',
  'run an odd number of voting nodes: add one, or remove one': '投票节点应为奇数个：请增加或移除一个',
  '{1} more node(s) may fail without losing the quorum': '再有 {1} 个节点故障也不会失去多数派',
  'all nodes run on this machine: good for development, but they do not survive its failure':
    '所有节点都在本机：适合开发，但本机故障时无一幸免',
  '{1} of {2} voting nodes run on {3}: if it fails, all writes stop':
    '{2} 个投票节点中有 {1} 个在 {3} 上：它一旦故障，所有写入都会停止',
  'run each node on its own machine, and the machines in places that fail independently':
    '每个节点使用单独的机器，并把机器放在故障互不影响的位置',
  'nodes {1} both lead in term {2}': '节点 {1} 在任期 {2} 中同时担任领导者',
  'this must never happen. Stop all writers, copy the data folder of each node, and compare the replicas':
    '这绝不应发生。停止所有写入方，复制每个节点的数据目录，并比较各副本',
  'the leader changed {1} times in the last hour, according to node {2}':
    '据节点 {2} 统计，过去一小时领导者更换了 {1} 次',
  'each change stops writes for a moment. Look for slow disks, blocked event loops and lost connections':
    '每次更换都会短暂中断写入。请排查慢速磁盘、阻塞的事件循环和断开的连接',
  'node {1} has lost data that it had acknowledged as durable': '节点 {1} 丢失了已确认持久化的数据',
  'its disk lost data: find out why, then replace the node': '它的磁盘丢失了数据：查明原因后替换该节点',
  'node {1}, a learner, does not answer the leader and is {2} entries behind':
    '学习者节点 {1} 不应答领导者，落后 {2} 条日志',
  'node {1} is a learner, {2} entries behind': '节点 {1} 是学习者，落后 {2} 条日志',
  'node {1} is catching up, {2} entries behind': '节点 {1} 正在追赶，落后 {2} 条日志',
  'node {1} is {2} entries behind': '节点 {1} 落后 {2} 条日志',
  'wait. If the lag grows, check its disk and network': '请等待。如果差距扩大，检查它的磁盘和网络',
  'check that its process runs and reaches the leader. If you do not need it, remove it':
    '检查它的进程是否在运行并能连到领导者。如果不需要，请移除它',
  'the node is too slow for this load, or has a bad connection to the leader. Check its disk and network':
    '该节点跟不上当前负载，或与领导者的连接不佳。请检查它的磁盘和网络',
  'all nodes can reach each other, and none is slow': '所有节点互通，且没有慢节点',
  'node {1} is degraded: {2}': '节点 {1} 性能下降：{2}',
  'its event loop is blocked': '它的事件循环被阻塞',
  'it answers the other nodes late': '它对其他节点的应答迟缓',
  'it is missing replies from the other nodes': '它收不到其他节点的应答',
  'its disk is almost full': '它的磁盘即将用满',
  'node {1}: {2} could not reach it, although it responds to this command':
    '节点 {1}：{2}无法连到它，但它响应了本次检查',
  'node {1}: {2} got no reply to a recent health probe of it': '节点 {1}：{2}最近对它的健康探测没有得到应答',
  'check the network between them, and the load of both': '检查它们之间的网络和双方的负载',
  'free space on its disk, or delete keys and compact': '释放它的磁盘空间，或删除键并压缩',
  'check what keeps its process busy, and whether its machine has a free core':
    '检查它的进程在忙什么，以及机器是否还有空闲的核',
  'check the network to it, and the load of its machine': '检查到它的网络，以及它所在机器的负载',
  'group {1} has no majority: {2} of its {3} voters answer': '组 {1} 没有多数派：{3} 个投票成员中 {2} 个应答',
  'group {1} has too few reachable in-sync replicas': '组 {1} 可达的同步副本太少',
  'start {1}, with the data it had. If they are lost for good, save what is left and restore it as a new cluster ({2})':
    '用原有数据启动{1}。如果已永久丢失，保存剩余数据并恢复为新集群（{2}）',
  'group {1} has {2} of {3} replicas, on {4}': '组 {1} 应有 {3} 个副本，现有 {2} 个，位于{4}',
  'wait: the cluster adds a replica on a member that has none. If there is no such member, add a member':
    '请等待：集群会在还没有副本的成员上添加副本。如果没有这样的成员，请添加一个',
  'start {1}, or replace it. Until then the group survives fewer failures':
    '启动或替换{1}。在此之前，该组能容忍的故障更少',
  'the replicas of group {1} are still moving: they are on {2}, and belong on {3}':
    '组 {1} 的副本仍在迁移：现位于{2}，应位于{3}',
  'wait: a large replica takes time to move. If it takes too long, check the network between these nodes and their logs':
    '请等待：迁移大副本需要时间。如果耗时过长，检查这些节点之间的网络和它们的日志',
  'start {1}: the move waits for it. If it is lost, replace it':
    '启动{1}：迁移在等待它。如果已丢失，请替换它',
  'group {1} has no leader, according to node {2}': '据节点 {2} 报告，组 {1} 没有领导者',
  'wait a second or two for an election. A majority of its replicas must be reachable, so start their nodes':
    '等待一两秒完成选举。多数副本必须可达，因此请启动它们的节点',
  'all answering nodes run {1}': '所有应答的节点都运行{1}',
  'the nodes run different versions: {1}': '各节点运行的版本不同：{1}',
  'finish the upgrade: run the same version everywhere ({1})': '完成升级：各处运行相同的版本（{1}）',

  // Machines
  'the clocks agree to within {1} (measurement accuracy: {2})': '各时钟相差不超过 {1}（测量精度：{2}）',
  'the clock of node {1} is {2} ahead of that of node {3} (measurement accuracy: {4})':
    '节点 {1} 的时钟比节点 {3} 快 {2}（测量精度：{4}）',
  'run NTP or chrony on every machine. Until then, the timestamps shown for locks, logs and traces are inaccurate, but locks and leases still work correctly':
    '在每台机器上运行 NTP 或 chrony。在此之前，锁、日志和链路上显示的时间不准，但锁和租约仍能正确工作',
  'event loop of node {1}: delay p99 {2}, longest {3}': '节点 {1} 的事件循环：延迟 p99 {2}，最长 {3}',
  'give the machine more CPU, or move other work off it. A loop that is blocked for the election timeout causes an election':
    '为该机器增加 CPU，或移走其他工作。事件循环阻塞达到选举超时就会引发选举',
  'disk of node {1}: too few recent writes, or too busy a machine, to measure':
    '节点 {1} 的磁盘：近期写入太少或机器太忙，无法测量',
  'disk of node {1}: a durable write takes {2}': '节点 {1} 的磁盘：一次持久写入耗时 {2}',
  'every write waits for this disk: use a local SSD that nothing else writes to':
    '每次写入都要等待这块磁盘：请使用独占的本地 SSD',
  'node {1} uses {2} of its heap limit of {3}': '节点 {1} 的堆上限为 {3}，已用 {2}',
  'the node crashes at the limit. Restart it with {1}, on a machine with enough memory':
    '达到上限时节点会崩溃。请在内存充足的机器上用 {1} 重启它',
  'the disk of node {1} is almost full: {2} are free. The node does not lead, and refuses writes that need space':
    '节点 {1} 的磁盘即将用满：剩余 {2}。该节点不担任领导者，并拒绝需要空间的写入',
  'free space on it now: the node stops if its log cannot grow': '立即释放空间：日志无法增长时节点会停止',
  'the disk of node {1} is filling up: {2} are free': '节点 {1} 的磁盘快满了：剩余 {2}',
  'disk of node {1}: {2} are free': '节点 {1} 的磁盘：剩余 {2}',
  'free disk space: the node needs room for its log and two snapshots':
    '释放磁盘空间：节点需要容纳日志和两个快照',
  'node {1} is draining: it cannot become leader': '节点 {1} 正在排空：它不能成为领导者',
  'stop the node, or cancel the drain': '停止该节点，或取消排空',
  'node {1} has given up leadership: a write to its disk took longer than an election timeout':
    '节点 {1} 已放弃领导权：一次磁盘写入超过了选举超时',
  'a slow disk or a stalled process causes this: see the disk and event-loop findings for this node':
    '原因是磁盘慢或进程停顿：请查看该节点的磁盘和事件循环检查结果',

  // Data and access
  'node {1} cannot write its audit log: {2}': '节点 {1} 无法写入审计日志：{2}',
  'the node rejects admin operations until the log is writable. Check its disk':
    '日志可写之前，该节点拒绝管理操作。请检查它的磁盘',
  'access control is on': '访问控制已开启',
  'access control is off; only this machine reaches the nodes': '访问控制已关闭；只有本机能访问节点',
  'access control is off: everyone who reaches a node may read and change everything':
    '访问控制已关闭：任何能访问节点的人都可以读取和修改一切',
  'turn it on ({1})': '请开启它（{1}）',
  'the certificate {1} of node {2} is valid for {3}': '节点 {2} 的证书 {1} 还有 {3} 有效期',
  'the certificate {1} of node {2} expired {3} ago: new connections fail':
    '节点 {2} 的证书 {1} 已于 {3} 前过期：新连接会失败',
  'the certificate {1} of node {2} expires in {3}': '节点 {2} 的证书 {1} 将在 {3} 后过期',
  'the certificate {1} of node {2} cannot be used: {3}. The earlier one stays in use until it expires':
    '节点 {2} 的证书 {1} 无法使用：{3}。旧证书在过期前继续使用',
  'replace the file with a renewed one. New connections use it without a restart ({1})':
    '用续期后的证书替换该文件。新连接无需重启即可使用它（{1}）',
  'replace it with a complete file that the node may read. Otherwise the node cannot restart ({1})':
    '换成节点可读的完整文件，否则节点无法重启（{1}）',
  'this store has no backup': '这个存储没有备份',
  'the last backup is incomplete: it lacks {1}': '最近的备份不完整：缺少 {1}',
  'the last backup is {1} old (revision {2}, {3})': '最近的备份是 {1} 之前的（修订号 {2}，{3}）',
  'take a backup every day, keep it on another machine, and verify it':
    '每天备份，把备份存放在另一台机器上，并加以校验',
  'start the nodes that hold these parts, and take another backup': '启动持有这些部分的节点，然后重新备份',
  'take one with --all and no --without flag': '请使用 --all 且不带 --without 做一次备份',
  'node {1} could not compare the replicas of group {2}: {3}': '节点 {1} 无法比较组 {2} 的副本：{3}',
  'the node will retry. Check that every replica is reachable': '节点会重试。请检查每个副本是否可达',
  'the replicas of group {1} differ: node {2} disagrees with the majority':
    '组 {1} 的副本不一致：节点 {2} 与多数不同',
  'the replicas of group {1} differ': '组 {1} 的副本不一致',
  'no majority agrees. Back up each replica first, then compare again':
    '没有一致的多数。请先备份每个副本，再重新比较',
  'that node has stopped itself because its data differs: replace it ({1})':
    '该节点因数据不一致已自行停止：请替换它（{1}）',
  'the replicas of one group are the same; last compared {1} ago': '一个组的副本一致；上次比较在 {1} 前',
  'the replicas of {1} groups are the same; last compared {2} ago': '{1} 个组的副本一致；上次比较在 {2} 前',
  'the store uses {1} of its quota of {2}': '存储的配额为 {2}，已用 {1}',
  'group {1} uses {2} of its quota of {3}': '组 {1} 的配额为 {3}，已用 {2}',
  'delete keys that you do not need, or raise the quota': '删除不需要的键，或提高配额',
  'delete keys or raise the quota': '删除键或提高配额',
  'there are {1} leases; the default limit is {2}': '现有 {1} 个租约；默认上限是 {2}',
  'let clients share leases, and revoke those that they no longer need':
    '让客户端共用租约，并撤销不再需要的租约',
  '{1} of {2} watchers of node {3} do not read their events': '节点 {3} 的 {2} 个监听者中有 {1} 个不读取事件',
  'look for blocked clients. If a watcher falls behind a compaction, it receives all its watched keys again':
    '排查被阻塞的客户端。监听者落后于压缩时，会重新收到它监听的全部键',
  'all blocks of files and blobs are fully replicated': '文件和对象的所有数据块副本齐全',
  '{1} of {2} blocks of files and blobs cannot be read': '文件和对象的 {2} 个数据块中有 {1} 个无法读取',
  'restart the unreachable nodes with their disks. If all nodes are up, the data is lost: list the affected files':
    '用原有磁盘重启不可达的节点。如果所有节点都在线，则数据已丢失：请列出受影响的文件',
  '{1} of {2} blocks lack a replica': '{2} 个数据块中有 {1} 个缺少副本',
  'repair starts automatically once a node can take the replicas: restart nodes, add one, or free disk space':
    '一旦有节点能接收副本，修复会自动开始：请重启节点、增加节点或释放磁盘空间',
  'blocks that are safe on this engine: {1}': '在此引擎上安全的构件：{1}',
  'blocks that are available only on an Althing cluster: {1}': '仅在 Althing 集群上可用的构件：{1}',
  'blocks that are available only with a separate engine for topics (the `log` option): {1}':
    '需要单独的主题引擎（`log` 选项）的构件：{1}',
  'blocks that are available only with separate blob storage (the `blobs` option): {1}':
    '需要单独的对象存储（`blobs` 选项）的构件：{1}',
  'the store does not guarantee {1}': '存储不保证 {1}',
  'change the set-up ({1}), or accept the risk with {2} in open(), or with {3} or --accept for commands':
    '更改部署方式（{1}），或接受风险：在 open() 中设置 {2}，对命令则使用 {3} 或 --accept',
  'blocks run without {1}: {2}': '有构件在缺少 {1} 的情况下运行：{2}',
  'check that your application tolerates this, or choose another engine':
    '确认你的应用能容忍这一点，或改用其他引擎',

  // Other engines
  'the store is unreachable: {1}': '无法连接存储：{1}',
  'check that the server, or the application that owns the folder, is running':
    '检查服务器或拥有该文件夹的应用是否在运行',
  'the store is full: {1}': '存储已满：{1}',
  'delete data, or give the engine more room': '删除数据，或为引擎增加空间',
  'the store does not work: {1}': '存储无法工作：{1}',
  'check that the engine runs, and that this program may write to it':
    '检查引擎是否在运行，以及本程序是否有写入权限',
  'acknowledged writes are in memory only, so a restart loses them': '已确认的写入只在内存中，重启即丢失',
  'use an engine that persists to disk, unless you can afford to lose this data':
    '除非可以承受这些数据丢失，否则请使用写入磁盘的引擎',
  'acknowledged writes are on the disk of one server': '已确认的写入位于一台服务器的磁盘上',
  'acknowledged writes are on the disks of a majority': '已确认的写入位于多数节点的磁盘上',
  'size limits: a key has at most {1} bytes, a value {2}, a transaction {3} and {4} operations':
    '大小上限：键 {1} 字节，值 {2}，事务 {3} 且最多 {4} 个操作',
  'leases last at least {1} and expire at most {2} late': '租约至少持续 {1}，过期最多延迟 {2}',
  "leases expire by the server's clock": '租约按服务器的时钟过期',
  "leases expire by the clients' clocks: a clock that is ahead expires the leases of other clients early":
    '租约按客户端的时钟过期：走快的时钟会让其他客户端的租约提前过期',
  'keep the clock skew far below your shortest TTL': '让时钟偏差远小于最短的 TTL',
  'reads are answered in {1} (median of {2} calls)': '读取耗时 {1}（{2} 次调用的中位数）',
  'writes are answered in {1} (median of {2} calls)': '写入耗时 {1}（{2} 次调用的中位数）',
  'look for load, slow disks or a distant server. Slow renewals can lose leases':
    '排查负载、慢速磁盘或过远的服务器。续约太慢可能丢失租约',
  "run `althing doctor` with the server's URL": '用服务器的 URL 运行 `althing doctor`',
  'PostgreSQL has an asynchronous standby: a failover can lose acknowledged writes, and ends all locks':
    'PostgreSQL 有异步备库：故障转移可能丢失已确认的写入，并使所有锁失效',
  'set synchronous_standby_names and synchronous_commit = on, or never promote the standby':
    '设置 synchronous_standby_names 和 synchronous_commit = on，或永不提升该备库',
  'PostgreSQL {1} has no standby': 'PostgreSQL {1} 没有备库',
  'PostgreSQL {1} waits for a synchronous standby': 'PostgreSQL {1} 会等待同步备库',
  'commits wait for only some of the standbys, so a failover to another standby can lose acknowledged writes':
    '提交只等待部分备库，因此切换到其他备库可能丢失已确认的写入',
  'in a failover, promote only a synchronous standby': '故障转移时只提升同步备库',
  'this database has other Althing stores: clients of the schema {1} share no jobs, locks or data with clients of {2}':
    '这个数据库还有其他 Althing 存储：模式 {1} 的客户端与 {2} 的客户端不共享作业、锁和数据',
  'give all processes of one application the same schema; `althing migrate` moves a store':
    '让同一应用的所有进程使用相同的模式；`althing migrate` 可以迁移存储',
  'this role cannot create or use the tables in {1}': '此角色无法创建或使用 {1} 中的表',
  'the schema has outdated functions': '模式中的函数已过时',
  'run `migratePostgres` as the owner of the schema': '以模式所有者的身份运行 `migratePostgres`',
  'a PostgreSQL crash can lose commits': 'PostgreSQL 崩溃可能丢失提交',
  'set fsync and full_page_writes to on': '把 fsync 和 full_page_writes 设为 on',
  'autovacuum is off, so dead rows are never cleaned up': 'autovacuum 已关闭，失效的行永远不会被清理',
  'set autovacuum to on': '把 autovacuum 设为 on',
  'connections pass through a pooler: with transaction pooling, LISTEN does not work, so watches fall back to polling and the bus cannot subscribe':
    '连接经过连接池：在事务池模式下 LISTEN 不可用，因此监听退回轮询，总线也无法订阅',
  'for the bus, set pool_mode = session or connect directly':
    '如需使用总线，请设置 pool_mode = session 或直接连接',
  'the server has no memory limit, so Redis can grow until the operating system kills it':
    '服务器没有内存上限，Redis 可能一直增长，直到被操作系统终止',
  "set 'maxmemory' below the machine's memory": "把 'maxmemory' 设为小于机器内存的值",
  'caches, rate limits and web sessions are stored as versioned keys, which is slower than plain Redis keys':
    '缓存、限流和 Web 会话存为带版本的键，比普通 Redis 键慢',
  'all keys are in one Redis Cluster slot, so one node serves them all':
    '所有键都在 Redis Cluster 的同一个槽中，因此由一个节点承担',
  'etcd has one member, so nothing takes over if it fails': 'etcd 只有一个成员，故障时无人接替',
  'the URL names {1} of {2} members of the etcd cluster, so the client cannot fail over to the others':
    'URL 只列出了 etcd 集群 {2} 个成员中的 {1} 个，客户端无法切换到其他成员',
  'list every member, unless the address is that of a proxy': '列出每个成员，除非该地址是代理',
  'NATS {1} can lose a stream in a crash': 'NATS {1} 在崩溃时可能丢失流',
  'upgrade to {1} or later': '升级到 {1} 或更高版本',
  'the stream acknowledges writes from memory': '该流在写入内存后即确认',
  'create it with file storage and the default persist_mode': '用文件存储和默认的 persist_mode 创建它',
  'a power loss can lose acknowledged writes': '断电可能丢失已确认的写入',
  'set sync_interval: always, and add ?sync=always to the URL':
    '设置 sync_interval: always，并在 URL 中加上 ?sync=always',

  // Parts of sentences
  'the compensation of {1}': '{1}的补偿',
  "the step '{1}' of {2}": '{2}的步骤“{1}”',
  "the run '{1}' of '{2}'": '“{2}”的运行“{1}”',
  "the job '{1}' of the queue '{2}'": '队列“{2}”的作业“{1}”',
  "the repeat '{1}' of the queue '{2}'": '队列“{2}”的重复作业“{1}”',
  "the task '{1}' ({2})": '任务“{1}”（{2}）',
  "the queue '{1}'": '队列“{1}”',
  "the workflow '{1}'": '工作流“{1}”',
  "the schedule '{1}'": '定时任务“{1}”',
  "the topic '{1}'": '主题“{1}”',
  "the actor type '{1}'": 'Actor 类型“{1}”',
  "the shared limit '{1}'": '共享限流“{1}”',
  "the application's work": '应用的工作',
  'all blocks for stuck work': '各构件中卡住的工作',
  'hosts and workers': '宿主和工作进程',
  "the server's settings": '服务器的设置',
  "the store uses the application's own pool or client": '存储使用应用自己的连接池或客户端',
  'the other nodes': '其他节点',
  'version {1}': '版本 {1}',
  'node {1}: {2}': '节点 {1}：{2}',
}
