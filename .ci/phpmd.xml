<?xml version="1.0"?>
<ruleset name="Quorate">
    <description>PHPMD's rules for .ci/new-code: what is never used.</description>

    <rule ref="rulesets/unusedcode.xml"/>
    <rule ref="rulesets/cleancode.xml/DuplicatedArrayKey"/>
</ruleset>
