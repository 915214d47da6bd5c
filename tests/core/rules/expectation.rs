//! The alarm of one device as the manual promises it, for the stories of `model`.

/// The keys of the rule that a story edits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Keys {
    pub raise_above: i64,
    pub clear_below: i64,
    pub for_ms: i64,
    pub clear_for_ms: i64,
    pub silent_ms: Option<i64>,
    /// The level of `publish` behind `alarms`.
    pub level: &'static str,
}

/// One moment by the device's clock and by the gateway's.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    pub own_ms: i64,
    pub gateway_ms: i64,
}

#[derive(Debug)]
pub struct Expectation {
    keys: Keys,
    /// The limit by which the last reading was judged.
    judged_above: i64,
    is_raised: bool,
    is_silent: bool,
    /// Since when the condition for a change holds.
    wait: Option<Times>,
    /// The last reading that was not late, and its value.
    heard: Option<Times>,
    value: i64,
    first_late: Option<Times>,
    /// The newest live reading of the last message that had one, unless that was only tentative.
    front: Option<Times>,
    /// The last reading that met `raise` was tentative.
    is_tentative: bool,
    /// Each message as the level of its topic and its state.
    pub messages: Vec<String>,
}

impl Expectation {
    pub const fn new(keys: Keys) -> Self {
        Self {
            keys,
            judged_above: keys.raise_above,
            is_raised: false,
            is_silent: false,
            wait: None,
            heard: None,
            value: 0,
            first_late: None,
            front: None,
            is_tentative: false,
            messages: Vec::new(),
        }
    }

    const fn state(&self) -> &'static str {
        match (self.is_silent, self.is_raised) {
            (true, _) => "silent",
            (false, true) => "raised",
            (false, false) => "ok",
        }
    }

    fn tell(&mut self, state: &str) {
        self.messages.push(format!("{}:{state}", self.keys.level));
    }

    /// Makes a change, and expects a message if the state is then another.
    fn change(&mut self, change: impl FnOnce(&mut Self)) {
        let before = self.state();
        change(self);
        if self.state() != before {
            self.tell(self.state());
        }
    }

    const fn wait_ms(&self) -> i64 {
        if self.is_raised { self.keys.clear_for_ms } else { self.keys.for_ms }
    }

    const fn end_wait(&mut self) {
        self.wait = None;
        self.is_raised = !self.is_raised;
    }

    /// The gateway has listened until `now_ms`.
    pub fn pass(&mut self, now_ms: i64) {
        let silence = self.heard.zip(self.keys.silent_ms);
        let silent_from_ms = silence.map_or(i64::MAX, |(heard, silent_ms)| heard.gateway_ms + silent_ms);
        if self.wait.is_some_and(|since| since.gateway_ms + self.wait_ms() <= now_ms.min(silent_from_ms)) {
            self.change(Self::end_wait);
        }
        if silent_from_ms <= now_ms {
            self.wait = None;
            self.change(|this| this.is_silent = true);
        }
    }

    /// Takes the times and values of one message. They are marked in its order, and evaluated by their times.
    pub fn receive(&mut self, gateway_ms: i64, log: &[(i64, i64)]) {
        let mut front = self.front;
        let mut live = Vec::new();
        for &(own_ms, value) in log {
            let at = Times { own_ms, gateway_ms };
            let newer = front.filter(|front| own_ms < front.own_ms);
            let ahead_ms = newer.map_or(0, |front| front.own_ms - gateway_ms);
            // Behind a time that no right clock can have given, a reading may take five minutes to arrive.
            let age_max_ms = if ahead_ms > 300_000 { 300_000 } else { 30_000 };
            let is_corrected = ahead_ms > 0 && (-30_000..=age_max_ms).contains(&(gateway_ms - own_ms));
            if is_corrected && newer.is_some_and(|front| gateway_ms - front.gateway_ms <= 60_000) {
                live.push((own_ms, value, true));
            } else if newer.is_none() || is_corrected || self.keeps_pace(at) {
                front = front.filter(|_| newer.is_none());
                self.first_late = None;
                live.push((own_ms, value, false));
            }
        }

        live.sort_unstable();
        for (own_ms, value, is_tentative) in live {
            let at = Times { own_ms, gateway_ms };
            let raises = value > self.keys.raise_above;
            let is_open = self.is_raised != self.wait.is_some();
            if is_tentative && !raises && is_open && !self.is_tentative && !self.is_silent {
                self.heard = self.heard.map(|heard| Times { gateway_ms, ..heard });
                continue;
            }
            self.front = if is_tentative { self.front } else { Some(at) };
            self.is_tentative = if raises { is_tentative } else { self.is_tentative };
            self.read(at, value);
        }
    }

    fn read(&mut self, at: Times, value: i64) {
        self.wait_until(at);
        self.heard = Some(at);
        self.value = value;
        self.change(|this| {
            let Keys { raise_above, clear_below, .. } = this.keys;
            let is_void = this.judged_above != raise_above && value <= raise_above;
            let clears_at_once = is_void || this.is_silent && value < clear_below;
            if this.is_raised && clears_at_once {
                this.end_wait();
            }
            let holds = if this.is_raised { value < clear_below } else { value > raise_above };
            this.wait = holds.then(|| this.wait.unwrap_or(at));
            this.judged_above = raise_above;
            this.is_silent = false;
        });
    }

    /// A clock that was set back is followed once its readings have kept pace for a minute.
    fn keeps_pace(&mut self, at: Times) -> bool {
        let first = *self.first_late.get_or_insert(at);
        let passed_ms = at.gateway_ms - first.gateway_ms;
        if passed_ms < 60_000 {
            return false;
        }
        let drift_ms = (at.own_ms - first.own_ms - passed_ms).abs();
        if drift_ms > 60_000 {
            self.first_late = Some(at);
        }
        drift_ms <= passed_ms / 10 || at.own_ms == first.own_ms
    }

    /// A wait runs on by the readings' times, unless they have a gap as long as a silence.
    fn wait_until(&mut self, at: Times) {
        let Some(since) = self.wait else { return };
        let end_ms = since.own_ms + self.wait_ms();
        let gap_ms = self.heard.zip(self.keys.silent_ms).map(|(heard, silent_ms)| heard.own_ms + silent_ms);
        if gap_ms.is_some_and(|gap_ms| gap_ms < end_ms && gap_ms <= at.own_ms) {
            self.wait = None;
        } else if end_ms <= at.own_ms {
            self.change(Self::end_wait);
        } else {
            let gateway_ms = since.gateway_ms.min(at.gateway_ms - (at.own_ms - since.own_ms));
            self.wait = Some(Times { gateway_ms, ..since });
        }
    }

    pub fn edit(&mut self, now_ms: i64, keys: Keys) {
        let moves = keys.level != self.keys.level && self.state() != "ok";
        if moves {
            self.tell("forgotten");
        }
        self.keys = keys;
        if moves {
            self.tell(self.state());
        }
        if !self.is_raised && self.wait.is_some() {
            self.wait = self.wait.filter(|_| self.value > keys.raise_above);
            self.judged_above = keys.raise_above;
        }
        let silence = self.heard.zip(keys.silent_ms);
        let is_long_quiet = silence.is_some_and(|(heard, silent_ms)| heard.gateway_ms + silent_ms <= now_ms);
        self.change(|this| this.is_silent &= is_long_quiet);
        self.pass(now_ms);
    }
}
