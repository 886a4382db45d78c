// What a checkpoint belongs to, and where a projection may go on. `clients/conformance/checkpoints.json` has cases.

import { create } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { ApiError, ProjectionError } from "./errors.js";
import { Position, positionMessage, START } from "./position.js";
import * as v1 from "./v1/index.js";

const FORM = /^(\d{1,19}\/\d{1,19}) (\d*)@(\S*)(?: (\S+) (\d{1,19}\/\d{1,19}) ([A-Za-z0-9+/=]*) (.*))?$/s;

/** A boundary as the cluster has it now. */
export interface Log {
  boundary: string;
  incarnation: string;
  cluster: string;
  cut: Position | undefined;
}

export interface Checkpoint {
  position: Position;
  /** The last event that has changed the read model. A restore need not contain more than that. */
  applied: Position;
  incarnation: string;
  cluster: string;
  boundary: string;
  /** The selection as a `v1.Query`, in base64. Absent if an earlier release has written the checkpoint. */
  query: string | undefined;
}

/** Earlier releases read the first two words, and may keep the rest when they go on. So the position comes twice. */
export function textOf({ position, applied, incarnation, cluster, boundary, query = "" }: Checkpoint): string {
  return `${position} ${incarnation}@${cluster} ${position} ${applied} ${query} ${boundary}`;
}

export function isSameCluster(one: string, other: string): boolean {
  return one.startsWith(other) || other.startsWith(one);
}

export function clusterIn(text: string): string {
  return FORM.exec(text)?.[3] ?? "";
}

/** The stored checkpoint as one of `log`. */
export function resume(name: string, text: string, log: Log, ancestors: readonly v1.Ancestor[]): Checkpoint {
  const ours = { incarnation: log.incarnation, cluster: log.cluster, boundary: log.boundary };
  if (!text) return { ...ours, position: START, applied: START, query: undefined };
  const subject = `the checkpoint of the projection ${name}`;
  const otherLog = () =>
    new ProjectionError(
      `${subject} belongs to another log, such as that of another cluster or of a deleted boundary: check the ` +
        "addresses, or reset the projection",
    );
  const [, first, incarnation, cluster = "", again, last = "", query, boundary = log.boundary] = FORM.exec(text) ?? [];
  if (boundary !== log.boundary) {
    const advice = "give each projection in a database its own name";
    throw new ProjectionError(`${subject} belongs to the boundary ${boundary}, not to ${log.boundary}: ${advice}`);
  }
  if (!first || incarnation !== log.incarnation) throw otherLog();
  const [position, applied] = [Position.parse(first), Position.parse(again === first ? last : first)];
  const stored = { ...ours, position, applied, query };
  if (isSameCluster(cluster, log.cluster)) return cluster.startsWith(log.cluster) ? { ...stored, cluster } : stored;
  const ancestor = ancestors.find(({ clusterIdentity }) => isSameCluster(cluster, clusterIdentity));
  if (!ancestor) throw otherLog();
  const end = new Position(ancestor.clockMs, ancestor.lastEventId);
  const hasSurvived = ({ commit, prepare }: Position) => commit <= end.commit && prepare <= end.prepare;
  if (hasSurvived(position)) return stored;
  if (hasSurvived(applied)) {
    // Nothing matched between the two positions, so retention has removed nothing that is needed.
    const { cut } = log;
    const isCut = cut && applied.compare(cut) < 0 && cut.compare(position) <= 0 && hasSurvived(cut);
    return { ...stored, position: isCut ? cut : applied };
  }
  throw new ApiError(
    create(v1.ErrorSchema, {
      code: status.OUT_OF_RANGE,
      reason: v1.Reason.HISTORY_LOST,
      message: `the projection ${name} has applied events up to ${applied}, but a restore has lost those after ${end}: reset the projection`,
      detail: { case: "historyLost", value: { lastPosition: positionMessage(end) } },
    }),
  );
}
