/* Draws and plays the reactions of swarm.h. */
#include "tests/sim/swarm.h"

#include "store/base/check.h"
#include "tests/sim/actions.h"
#include "tests/sim/lease_reads.h"

enum {
	MS_US = 1000,
	TICK_MAX_MS = 100,
	REACTIONS_MAX = 16,
	RANDOM_REACTIONS = 4,
	STEPS_MAX = 7,
};

/* The triggers besides the values of enum wire_type. */
enum {
	ON_TICK = 1000, /* Often, from each leader to one of its members. */
	ON_NEW_TERM,    /* An APPEND with the first entry of a term. */
	ON_CHANGE,      /* An APPEND with a CHANGE of this term. */
};

enum role { SENDER, RECEIVER, THIRD, ROLES };

struct step {
	enum action action;
	enum role at;
	enum role other;
	unsigned delay_max_ms; /* After the trigger or the previous step. */
	unsigned duration_ms;
};

struct plan {
	int trigger;
	unsigned rest_max_ms; /* Until the trigger counts again. */
	unsigned n_steps;     /* 0: new steps are drawn each time. */
	struct step steps[STEPS_MAX];
};

struct reaction {
	struct plan plan;
	bool is_random;
	struct sim_event event; /* The next step. */
	unsigned next;
	uint64_t rest_end_us;
	struct machine *roles[ROLES];
};

/* A run concentrates on reads and writes, or on members and elections. */
enum focus { DATA, MEMBERS, FOCUSES };

/* For the random reactions. A repeated trigger is more likely. */
static const int triggers[FOCUSES][10] = {
	[DATA] = {ON_TICK, ON_NEW_TERM, ON_CHANGE, WIRE_FORWARD,
		  WIRE_PAIR_ANNOUNCE, WIRE_PAIR_ANNOUNCE, WIRE_PAIR_ANNOUNCE,
		  WIRE_PAIR_WITHDRAW, WIRE_PAIR_WITHDRAWN, WIRE_LEASE_GRANT},
	[MEMBERS] = {ON_TICK, ON_NEW_TERM, ON_NEW_TERM, ON_CHANGE, ON_CHANGE,
		     ON_CHANGE, WIRE_TIMEOUT_NOW, WIRE_VOTE, WIRE_VOTE_RESULT,
		     WIRE_SNAPSHOT_END},
};

/* Steady activities, which cause those triggers. */
static const struct load {
	enum action action;
	enum role at;
	unsigned runs_in_1000[FOCUSES];
	unsigned rest_low_ms;
	unsigned rest_high_ms;
} loads[] = {
	{ACTION_WRITE, RECEIVER, {1000, 300}, 64, 1000},
	{ACTION_WRITE, SENDER, {400, 300}, 64, 1000},
	{ACTION_READ, RECEIVER, {700, 300}, 128, 2000},
	{ACTION_CHANGE, SENDER, {400, 600}, 256, 2000},
	{ACTION_CHANGE, RECEIVER, {0, 400}, 256, 2000},
	{ACTION_JOIN, SENDER, {0, 600}, 500, 4000},
	{ACTION_ISOLATE, SENDER, {300, 400}, 4000, 8000},
	{ACTION_TRANSFER, RECEIVER, {300, 500}, 128, 8000},
};

/*
 * Leaders of successive terms each begin a change of members, and their
 * messages cross. Random steps take too long to build that.
 */
static const struct plan rival_leaders[] = {
	{ON_TICK,
	 6000,
	 5,
	 {{ACTION_ISOLATE, SENDER, THIRD, 0, 3000},
	  {ACTION_WRITE, SENDER, THIRD, 9, 0},
	  {ACTION_WRITE, SENDER, THIRD, 9, 0},
	  {ACTION_WRITE, SENDER, THIRD, 9, 0},
	  {ACTION_CHANGE, SENDER, THIRD, 9, 0}}},
	{ON_NEW_TERM,
	 0,
	 2,
	 {{ACTION_GUARDED, SENDER, THIRD, 0, 0},
	  {ACTION_CHANGE, SENDER, THIRD, 50, 0}}},
	{ON_CHANGE,
	 0,
	 4,
	 {{ACTION_HANG_LOG, THIRD, SENDER, 0, 300},
	  {ACTION_HANG_LOG, SENDER, THIRD, 0, 300},
	  {ACTION_WRITE, SENDER, THIRD, 9, 0},
	  {ACTION_DELIVER, RECEIVER, THIRD, 200, 0}}},
};

static struct reaction reactions[REACTIONS_MAX];
static unsigned n_reactions;
static struct sim_event tick_event;
static unsigned enabled_actions; /* A bit for each. */
static unsigned duration_max_ms;

static unsigned draw(unsigned below)
{
	return (unsigned)sim_random_below(below);
}

static uint64_t draw_us(unsigned max_ms)
{
	return sim_random_below((uint64_t)max_ms * MS_US + 1);
}

/* ---- Playing ------------------------------------------------------------ */

static void play(struct sim_event *event)
{
	struct reaction *r = CONTAINER_OF(event, struct reaction, event);
	const struct step *step = &r->plan.steps[r->next++];

	if (r->next < r->plan.n_steps) {
		sim_schedule(event, draw_us(step[1].delay_max_ms), play, NULL);
	}
	action_run(step->action, r->roles[step->at], r->roles[step->other],
		   (uint64_t)step->duration_ms * MS_US);
}

/* Prefers a fellow member of `m` other than `avoided`. */
static struct machine *draw_member(const struct machine *m,
				   const struct machine *avoided)
{
	const unsigned first = draw(SIM_HOSTS_MAX);

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		struct machine *other = &machines[(first + i) % SIM_HOSTS_MAX];

		if (other != m && other != avoided &&
		    machine_lists_member(m, other)) {
			return other;
		}
	}
	return &machines[first];
}

static void draw_steps(struct plan *plan)
{
	static const enum role pairs[][2] = {
		{SENDER, RECEIVER}, {SENDER, RECEIVER}, {SENDER, RECEIVER},
		{RECEIVER, SENDER}, {RECEIVER, SENDER}, {RECEIVER, SENDER},
		{SENDER, THIRD},    {RECEIVER, THIRD},  {THIRD, SENDER},
		{THIRD, RECEIVER},
	};
	const unsigned pace_ms = sim_random_scale(1, 256);

	plan->n_steps = 2 + draw(STEPS_MAX - 1);
	for (unsigned i = 0; i < plan->n_steps; i++) {
		const enum role *pair = pairs[draw(ARRAY_SIZE(pairs))];
		struct step *step = &plan->steps[i];

		do {
			step->action = draw(ACTIONS);
		} while ((enabled_actions >> step->action & 1) == 0);
		step->at = pair[0];
		step->other = pair[1];
		step->delay_max_ms = i == 0 || sim_chance(300) ? 0 : pace_ms;
		step->duration_ms =
			sim_random_scale(duration_max_ms / 16, duration_max_ms);
	}
}

static void react(int trigger, struct machine *from, struct machine *to)
{
	for (unsigned i = 0; i < n_reactions; i++) {
		struct reaction *r = &reactions[i];

		if (r->plan.trigger != trigger || r->event.heap_index != 0 ||
		    sim.now_us < r->rest_end_us || sim_chance(500)) {
			continue;
		}
		if (r->is_random) {
			draw_steps(&r->plan);
		}
		r->rest_end_us = sim.now_us + draw_us(r->plan.rest_max_ms);
		r->roles[SENDER] = from;
		r->roles[RECEIVER] = to;
		r->roles[THIRD] = draw_member(from, to);
		r->next = 0;
		sim_schedule(&r->event, draw_us(r->plan.steps[0].delay_max_ms),
			     play, NULL);
	}
}

void swarm_note_message(struct machine *from, struct machine *to,
			const struct wire_message *message,
			struct entry *const *entries)
{
	react((int)message->type, from, to);
	if (message->type != WIRE_APPEND) {
		return;
	}
	for (unsigned i = 0; i < message->append.n; i++) {
		if (entries[i]->type != ENTRY_COMMAND &&
		    entries[i]->term == message->append.term) {
			react(entries[i]->type == ENTRY_CHANGE ? ON_CHANGE
							       : ON_NEW_TERM,
			      from, to);
		}
	}
}

static void tick(struct sim_event *event)
{
	sim_schedule(event, draw_us(TICK_MAX_MS), tick, NULL);
	for (struct machine *m = machines; m < machines + SIM_HOSTS_MAX; m++) {
		if (machine_leads(m)) {
			react(ON_TICK, m, draw_member(m, m));
		} else if (m->wipe && sim_chance(100)) {
			/* Once it is wiped, it can be added again. */
			action_run(ACTION_CRASH, m, m, 0);
		}
	}
}

/* ---- Drawing a run ------------------------------------------------------ */

static void add_reaction(const struct plan *plan)
{
	CHECK(n_reactions < REACTIONS_MAX);
	reactions[n_reactions++] = (struct reaction){
		.plan = *plan, .is_random = plan->n_steps == 0};
}

static void add_load(const struct load *load)
{
	struct plan plan = {
		.trigger = ON_TICK,
		.n_steps = 1,
		.steps = {{load->action, load->at, THIRD, TICK_MAX_MS, 0}}};

	plan.rest_max_ms =
		sim_random_scale(load->rest_low_ms, load->rest_high_ms);
	plan.steps[0].duration_ms = sim_random_scale(1000, 4000);
	add_reaction(&plan);
}

static void draw_reactions(enum focus focus)
{
	enabled_actions =
		draw(1U << ACTIONS) | 1U << ACTION_WRITE | 1U << ACTION_READ;
	if (focus == DATA) {
		/* It would end most activity in a small cluster. */
		enabled_actions &= ~(1U << ACTION_DIE);
	}
	for (size_t i = 0; i < ARRAY_SIZE(loads); i++) {
		if (sim_chance(loads[i].runs_in_1000[focus])) {
			add_load(&loads[i]);
		}
	}
	for (unsigned i = 0; i < RANDOM_REACTIONS; i++) {
		struct plan plan = {
			.trigger =
				triggers[focus][draw(ARRAY_SIZE(triggers[0]))]};

		plan.rest_max_ms = sim_random_scale(duration_max_ms / 2,
						    duration_max_ms * 2);
		add_reaction(&plan);
	}
}

void swarm_begin(unsigned voters, uint64_t duration_us)
{
	const enum focus focus = draw(FOCUSES);

	duration_max_ms = (unsigned)(duration_us / MS_US / 3) >>
			  draw(focus == DATA ? 5 : 2);
	if (voters > 3 && sim_chance(500)) {
		actions_begin(voters - 1);
		for (size_t i = 0; i < ARRAY_SIZE(rival_leaders); i++) {
			add_reaction(&rival_leaders[i]);
		}
	} else {
		actions_begin(voters);
		draw_reactions(focus);
	}
	if (sim_chance(300)) {
		lease_reads_start_random(true);
	}
	sim_net.cuts_congest = sim_chance(300);
	for (struct machine *m = machines; m < machines + SIM_HOSTS_MAX; m++) {
		m->is_witness = sim_chance(100);
		m->avoids_leadership = sim_chance(150);
		if (sim_chance(500)) {
			action_run(ACTION_SLOW, m, draw_member(m, m), 0);
		}
	}
	sim_schedule(&tick_event, 0, tick, NULL);
}

void swarm_end(void)
{
	sim_cancel(&tick_event);
	while (n_reactions > 0) {
		sim_cancel(&reactions[--n_reactions].event);
	}
	actions_end();
}
