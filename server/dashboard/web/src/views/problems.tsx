import { useState } from "preact/hooks";
import { type Problem, toneOf } from "../api/health";
import { shorten } from "../model/format";
import { t } from "../text";
import { Icon } from "../ui/icons";
import { Age, Card, Link } from "../ui/parts";

const withLogs = ["ContainerCrashing", "LivenessProbeFailing", "PodNotReady", "PodFailed", "JobFailed", "CronJobFailing"];

export function Problems({ problems }: { problems: Problem[] }) {
  const [limit, setLimit] = useState(5);
  return problems.length === 0 ? null : (
    <Card title={t.overview.problems(problems.length)}>
      <ul class="rows">
        {problems.slice(0, limit).map((p) => (
          <li>
            <div class={`finding ${toneOf(p.severity)}`} data-problem={p.name}>
              <Icon name="alert" />
              <div>
                <p>
                  {p.subject?.name && <Link to={p.subject} />}{" "}
                  <span class="muted">
                    {[p.name, p.pods && t.common.podCount(p.pods)].filter(Boolean).join(" · ")} · <Age time={p.since} />
                  </span>
                </p>
                {[p, ...(p.symptoms ?? [])].map(({ problem, whatToDo, detail }) => (
                  <>
                    <p class="cause">
                      <strong>{problem}</strong>
                    </p>
                    {detail && <p class="detail">{detail}</p>}
                    <p>{whatToDo?.replaceAll("`", "")}</p>
                  </>
                ))}
                {p.applications && <p class="muted">{t.overview.affects(shorten(p.applications.join(", "), 200))}</p>}
              </div>
            </div>
            {p.subject && withLogs.includes(p.name) && (
              <Link class="button" to={p.subject} tab="logs">
                {t.tabs.logs}
              </Link>
            )}
          </li>
        ))}
      </ul>
      {problems.length > limit && <button onClick={() => setLimit(limit + 50)}>{t.common.showMore}</button>}
    </Card>
  );
}
